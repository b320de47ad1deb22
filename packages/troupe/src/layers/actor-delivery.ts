export * from '@troupe/actor/delivery'
