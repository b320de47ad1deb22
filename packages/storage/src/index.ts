/** What Troupe's stores share. It serves other Troupe packages, and may change in any release. */
export { type EpochRefused, EpochRefusedEvents } from './epoch-refused.ts'
export { checkLmdbFile, explainLmdbPidClash, flushLmdbFile, lmdbCheckSteps } from './lmdb-check.ts'
export type { LmdbTree } from './lmdb-layout.ts'
export { LmdbPages } from './lmdb-pages.ts'
export { postgresClientClass } from './postgres-client.ts'
export { PostgresDatabase, type PostgresPool } from './postgres-database.ts'
export {
  needsTuningSql,
  postgresFunction,
  type PostgresLayout,
  postgresMigrationSql,
} from './postgres-schema.ts'
