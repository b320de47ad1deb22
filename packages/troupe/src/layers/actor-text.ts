export * from '@troupe/actor/text'
