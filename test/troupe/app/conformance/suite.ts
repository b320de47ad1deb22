/** What entities do in the same way on virtual time, in a folder and on PostgreSQL. */
import { describe, type TestOptions } from 'vitest'
import { collections } from './collections.ts'
import type { Backend } from './backend.ts'
import { indexes } from './indexes.ts'
import { streams } from './streams.ts'
import { tasks } from './tasks.ts'

/** The slowest tests get the options `slow`. */
export function conformance(backend: Backend, slow: TestOptions = {}) {
  describe('entity collections', () => collections(backend, slow))
  describe('entity streams', () => streams(backend))
  describe('entity indexes', () => indexes(backend, slow))
  describe('entity tasks', () => tasks(backend))
}
