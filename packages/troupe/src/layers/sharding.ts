export * from '@troupe/sharding'
