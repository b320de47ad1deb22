export * from '@troupe/persistence/lmdb'
