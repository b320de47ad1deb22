export * from '@troupe/replicator/postgres'
