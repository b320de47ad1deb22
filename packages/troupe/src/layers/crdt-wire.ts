export * from '@troupe/crdt/wire'
