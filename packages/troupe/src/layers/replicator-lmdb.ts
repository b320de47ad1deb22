export * from '@troupe/replicator/lmdb'
