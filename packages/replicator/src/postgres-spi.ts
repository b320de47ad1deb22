// Internal API for Troupe's own packages, which may change in any release.
export { LAYOUT as postgresLayout } from './postgres-tables.ts'
