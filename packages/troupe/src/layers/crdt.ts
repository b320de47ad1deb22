export * from '@troupe/crdt'
