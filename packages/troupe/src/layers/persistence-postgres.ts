export * from '@troupe/persistence/postgres'
