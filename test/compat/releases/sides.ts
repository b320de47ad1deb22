import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, onTestFinished } from 'vitest'
import { postgresPrograms, startPostgres } from '../../processes/support/postgres-server.ts'
import { root } from '../../repo/repository.ts'
import { checkoutOf, RELEASE } from './releases.ts'
import { beforeUpgrade } from './upgrade-steps.ts'

/** One of the two versions that a test compares. */
export interface Side {
  readonly name: 'released' | 'current'
  readonly checkout: string
  /** A folder in which programs import this side's packages. */
  readonly project: string
}

/** Call it in a `describe`, at whose end the projects are removed. */
export function bothSides(): { released: Side; current: Side } {
  const sideOf = (name: Side['name'], checkout: string): Side => {
    const project = mkdtempSync(join(tmpdir(), `troupe-${name}-`))
    afterAll(() => rmSync(project, { recursive: true, force: true }))
    symlinkSync(join(checkout, 'node_modules'), join(project, 'node_modules'))
    writeFileSync(join(project, 'package.json'), '{"type":"module"}')
    return { name, checkout, project }
  }
  return { released: sideOf('released', checkoutOf(RELEASE)), current: sideOf('current', root) }
}

/** An empty store, as a folder or a URL, that lasts until the test ends. A missing PostgreSQL fails the test. */
export async function newStore(kind: 'folder' | 'PostgreSQL'): Promise<string> {
  if (kind === 'folder') {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-store-'))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    return folder
  }
  const programs = postgresPrograms()
  if (programs === undefined) throw new Error('install PostgreSQL, or set POSTGRES_BIN')
  const server = await startPostgres(programs)
  onTestFinished(() => server.stop())
  return server.url
}

/** The variables of nodes that do not crash, so that a busy machine gets none evicted. */
export const PATIENCE = { TROUPE_ACCEPTABLE_PAUSE_MS: '30000' }

/** Writes the source of an app for this checkout as the `app.ts` of `side`. The release gets it as before the upgrade. */
export function installApp({ name, project }: Side, source: string): void {
  writeFileSync(join(project, 'app.ts'), name === 'released' ? beforeUpgrade(source) : source)
}

/** What these fields contain depends on timing: counts by reason, and the results of auctions. */
const VOLATILE = /\.(deadLetters|noContent|\w+ByReason|entries)$/

/** The path and type of each value in a JSON document, such as `.nodes[].name: string`. */
export function fieldsOf(value: unknown, path = ''): string[] {
  if (value === null) return []
  if (typeof value !== 'object' || VOLATILE.test(path)) return [`${path}: ${typeof value}`]
  return Object.entries(value).flatMap(([key, part]) =>
    fieldsOf(part, Array.isArray(value) ? `${path}[]` : `${path}.${key}`),
  )
}

/** The names and types in a Prometheus page, and the label names and bucket bounds of an app's metrics. */
export function metricsOf(page: string): string[] {
  const labels = [...page.matchAll(/^(troupe_app_\w+)\{(.*)\}/gm)].flatMap(
    ([, metric, pairs = '']) =>
      [...pairs.matchAll(/(\w+)="(.*?)"/g)].map(
        ([pair, name = '']) => `${metric} ${['le', 'part'].includes(name) ? pair : name}`,
      ),
  )
  return [...(page.match(/^# TYPE .*/gm) ?? []), ...labels]
}

/** The current version may add to what the release has, but must keep all of it. */
export function expectKept(released: readonly string[], current: readonly string[], what: string) {
  expect(released, `the release has no ${what}`).not.toEqual([])
  const missing = [...new Set(released)].filter((each) => !current.includes(each))
  expect(missing, `missing ${what}`).toEqual([])
}
