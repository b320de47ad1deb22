/** What entities do in the same way on virtual time, in a folder and on PostgreSQL. */
import { describe } from 'vitest'
import { collections } from './collections.ts'
import type { Backend } from './backend.ts'
import { indexes } from './indexes.ts'
import { streams } from './streams.ts'
import { tasks } from './tasks.ts'

export function conformance(backend: Backend) {
  describe('collections', () => collections(backend))
  describe('streams', () => streams(backend))
  describe('indexes', () => indexes(backend))
  describe('tasks', () => tasks(backend))
}
