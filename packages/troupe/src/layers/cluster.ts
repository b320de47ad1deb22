export * from '@troupe/cluster'
