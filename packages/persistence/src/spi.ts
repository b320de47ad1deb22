// Internal API for Troupe's own packages, which may change in any release.
export { indexRules } from './indexes.ts'
export { isKeyBefore } from './rows.ts'
export { revisionAfter } from './store.ts'
