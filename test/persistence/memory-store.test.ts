import { memoryStore } from '@troupe/persistence'
import { aPersistenceStore } from './store-conformance.ts'

const store = memoryStore()
aPersistenceStore('memoryStore', () => store)
