/** What entities do in the same way on virtual time, in a folder and on PostgreSQL. */
import { describe, type TestOptions } from 'vitest'
import { collections } from './collections.ts'
import type { Backend } from './backend.ts'
import { indexes } from './indexes.ts'
import { streams } from './streams.ts'
import { tasks } from './tasks.ts'

/** The slowest tests get the options `slow`. */
export function conformance(backend: Backend, slow: TestOptions = {}) {
  describe('collections', () => collections(backend, slow))
  describe('streams', () => streams(backend))
  describe('indexes', () => indexes(backend, slow))
  describe('tasks', () => tasks(backend))
}
