import type { ActorSystemOptions } from '@troupe/actor'
import { checkNames } from '@troupe/actor/spi'
import type { ClusterSettings } from '@troupe/cluster'
import type { ShardingSettings } from '@troupe/sharding'
import { TroupeError } from '../errors.ts'

/** How the nodes of an app run. Flags, and the options of `start` and `testApp`, take precedence. */
export interface AppSettings extends Pick<ActorSystemOptions, 'logger' | 'observer'> {
  /** Address, secret and other cluster settings. */
  readonly cluster?: Partial<ClusterSettings> | undefined
  /** Sharding settings for all entity types. */
  readonly sharding?: Partial<ShardingSettings> | undefined
  /** The most PostgreSQL connections of one node, at least 4. Default 13. */
  readonly databaseConnections?: number | undefined
  /** The memory for the `entity()` types and their caches on one node. Default: 40 % of the heap limit. */
  readonly memoryBytesMax?: number | undefined
  /** The memory for waiting calls on one node, beyond which it refuses requests. Default: an eighth of the heap limit. */
  readonly waitingBytesMax?: number | undefined
  /** A method, reminder or send that runs for this many milliseconds is logged. Default 1,000. */
  readonly slowCallMs?: number | undefined
}

/** Throws INVALID_SETTING. The cluster and sharding check their own settings when a node starts. */
export function checkSettings(settings: AppSettings): void {
  if (!isObject(settings)) throw invalid('settings', 'an object', settings)
  checkNames(settings, { ...OBJECTS, ...MINIMUMS }, TroupeError)
  for (const [name, value] of Object.entries(settings)) {
    if (value === undefined) continue
    const min = MINIMUMS[name]
    if (min === undefined ? isObject(value) : Number.isSafeInteger(value) && value >= min) continue
    const expected = min === undefined ? 'an object' : `a whole number of at least ${min}`
    throw invalid(`settings.${name}`, expected, value)
  }
}

/** The cluster settings that also hold on a cluster that `troupe dev` or a test has formed on this machine. */
export function portableCluster(settings: AppSettings | undefined): Partial<ClusterSettings> {
  const entries = Object.entries(settings?.cluster ?? {})
  return Object.fromEntries(entries.filter(([name]) => !DEPLOYMENT.test(name)))
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function invalid(name: string, expected: string, value: unknown): TroupeError {
  const got = typeof value === 'number' ? value : value === null ? 'null' : `a ${typeof value}`
  return new TroupeError('INVALID_SETTING', `${name} must be ${expected}, got ${got}`)
}

const OBJECTS = { logger: true, observer: true, cluster: true, sharding: true }
const MINIMUMS: Readonly<Record<string, number>> = {
  databaseConnections: 4,
  memoryBytesMax: 1,
  waitingBytesMax: 1,
  slowCallMs: 1,
}
const DEPLOYMENT =
  /^(transport|host|port|advertised\w+|seeds|secret|insecure|tls|arbiter|downing|minMembers\w*)$/
