import { memoryStore } from 'troupe/persistence'
import { describe } from 'vitest'
import { conformance } from './conformance/suite.ts'

describe('entity conformance on virtual time', () =>
  conformance(async () => ({ store: memoryStore() }), { tags: 'long' }))
