export * from '@troupe/persistence'
