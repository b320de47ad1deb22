export * from '@troupe/testkit/vitest'
