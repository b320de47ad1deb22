export * from '@troupe/replicator'
