// Internal API for Troupe's own packages, which may change in any release.
export { indexRules } from './indexes.ts'
export { isKeyBefore } from './rows.ts'
export { SortedSet } from './sorted-set.ts'
export { revisionAfter } from './store.ts'
