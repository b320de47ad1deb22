// Internal API for Troupe's own packages, which may change in any release. It is apart from `spi.ts`, because it loads
// the optional package `lmdb`.
export { LAYOUT as lmdbLayout } from './lmdb-layout.ts'
