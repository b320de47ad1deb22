export * from '@troupe/sharding/delivery'
