export * from '@troupe/testkit/simulator'
