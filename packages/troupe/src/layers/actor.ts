export * from '@troupe/actor'
