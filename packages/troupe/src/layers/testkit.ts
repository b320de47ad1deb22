export * from '@troupe/testkit'
