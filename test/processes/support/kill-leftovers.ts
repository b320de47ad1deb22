// A setup file. Vitest abandons a test that times out, so its `await using` never stops its processes.
import { afterAll } from 'vitest'
import { killChildren } from './children.ts'

afterAll(killChildren)
