// Internal API for Troupe's own packages, which may change in any release.
export { packTags, unpackTags } from './postgres-index-tables.ts'
export { ROWS_LAYOUT as postgresRowsLayout } from './postgres-rows.ts'
export { LAYOUT as postgresLayout } from './postgres-tables.ts'
