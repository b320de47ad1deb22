export * from '@troupe/testkit/simulation'
