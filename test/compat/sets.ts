import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../repo/repository.ts'
import { isAtLeast, RUNS_ALL_RELEASES } from './releases/releases.ts'

export const FIXTURES = join(root, 'test/compat/fixtures')

/** The releases that recorded a set of fixtures, oldest first. */
export const SETS = readdirSync(FIXTURES)
  .filter((name) => /^\d+\.\d+\.\d+$/.test(name))
  .sort((a, b) => (isAtLeast(a, b) ? 1 : -1))

/**
 * For each fixture, the oldest set of each of its formats. A new field makes a new format. A change to the
 * stores under an app counts for `persistence` or `durable-keys`. NAME also stands for NAME-postgres.
 */
export const FORMATS = {
  persistence: ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.13.0'],
  'durable-keys': ['0.1.0', '0.2.0', '0.5.0', '0.6.0', '0.13.0'],
  queue: ['0.1.0'],
  crdts: ['0.1.0', '0.13.0'],
  replay: ['0.1.0'],
  'ad-server': ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.9.0'],
  app: ['0.2.0', '0.3.0'],
  'edge-protocol': ['0.2.0'],
  'beacon-tokens': ['0.2.0', '0.3.0'],
  'ad-admin': ['0.2.0', '0.3.0', '0.4.0', '0.9.0', '0.10.0'],
  rows: ['0.3.0', '0.5.0', '0.13.0'],
  'live-protocol': ['0.3.0', '0.4.0'],
  'ad-books': ['0.3.0', '0.4.0', '0.7.0'],
  calls: ['0.4.0', '0.13.0'],
  'ad-takedowns': ['0.4.0', '0.9.0', '0.13.0'],
  links: ['0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.13.0'],
  'replica-ages': ['0.5.0'],
  'crashed-task': ['0.5.0'],
  'spent-ids': ['0.7.0'],
  'attempt-terms': ['0.8.0'],
  'stop-notices': ['0.10.0'],
  'setup-feed': ['0.11.0', '0.13.0'],
  'use-reports': ['0.13.0'],
  'counter-resets': ['0.13.0'],
  mirrors: ['0.13.0'],
  'evicted-writes': ['0.13.0'],
} as const satisfies Record<string, readonly string[]>

export type Fixture = keyof typeof FORMATS

/** The oldest set of each format of a fixture, and the newest; or all with `TROUPE_ALL_RELEASES=1`. */
export function setsOf(
  fixture: Fixture,
  { since = FORMATS[fixture][0], all = RUNS_ALL_RELEASES }: { since?: string; all?: boolean } = {},
): string[] {
  const selected = new Set([...FORMATS[fixture], SETS.at(-1)])
  return SETS.filter((set) => isAtLeast(set, since) && (all || selected.has(set)))
}
