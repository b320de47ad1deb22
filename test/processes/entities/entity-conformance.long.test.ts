import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, describe } from 'vitest'
import { conformance } from '../../troupe/app/conformance/suite.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const scratch = mkdtempSync(join(tmpdir(), 'troupe-conformance-'))
const programs = postgresPrograms()
const server = programs === undefined ? undefined : await startPostgres(programs)
let count = 0
afterAll(async () => {
  await server?.stop()
  rmSync(scratch, { recursive: true, force: true })
})

describe('entity conformance on a folder store', () =>
  conformance(async () => ({ real: true, nodes: 1, store: join(scratch, String(++count)) })))

describe.skipIf(server === undefined)('entity conformance on PostgreSQL', () =>
  conformance(async () => {
    const url = new URL(server?.url ?? '')
    const admin = new pg.Client(url.href)
    await admin.connect()
    url.pathname = `conformance_${++count}`
    await admin.query(`create database conformance_${count}`)
    await admin.end()
    return { real: true, nodes: 1, store: url.href }
  }),
)
