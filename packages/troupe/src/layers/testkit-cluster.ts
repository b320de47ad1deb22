export * from '@troupe/testkit/cluster'
