/**
 * The Vitest integration: a `test` with kit and probe fixtures. Importing this module also registers the `expect`
 * matchers.
 */
import { expect } from 'vitest'
import { type ActorMatchers, actorMatchers } from './vitest-matchers.ts'

export { type ActorFixtures, actorTest, type ProbeFactory } from './vitest-fixtures.ts'
export { type ActorMatchers, type MessageOf } from './vitest-matchers.ts'

expect.extend({ ...actorMatchers })

declare module 'vitest' {
  interface Matchers<T> extends ActorMatchers<T> {}
}
