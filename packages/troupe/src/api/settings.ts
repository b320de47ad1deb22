import type { ActorSystemOptions } from '@troupe/actor'
import { checkKnownOptions } from '@troupe/actor/spi'
import type { ClusterSettings } from '@troupe/cluster'
import { isArbiterPause } from '@troupe/cluster/spi'
import type { DurableSettings, ReplicatorSettings } from '@troupe/replicator'
import { defaultReplicatorSettings } from '@troupe/replicator/spi'
import type { ShardingSettings } from '@troupe/sharding'
import { TroupeError } from '../errors.ts'

/** An app's node settings. Command-line flags and the options of `start` and `testApp` take precedence. */
export interface AppSettings extends Pick<ActorSystemOptions, 'logger' | 'observer'> {
  /** Address, secret and other cluster settings. */
  readonly cluster?: Partial<ClusterSettings> | undefined
  /** Sharding settings for all entity types. */
  readonly sharding?: Partial<ShardingSettings> | undefined
  /** Settings of replicated data, such as `expireAfterMs` and `keysMax`. `writeBehindMs` applies to the durable keys. */
  readonly replicator?:
    | (Partial<Omit<ReplicatorSettings, 'durable'>> & Pick<DurableSettings, 'writeBehindMs'>)
    | undefined
  /** The PostgreSQL connection limit per node, at least 4. Default 13, or 12 without durable keys. */
  readonly databaseConnections?: number | undefined
  /** The memory limit for a node's `entity()` instances and their caches. Default: 40 % of the heap limit. */
  readonly memoryBytesMax?: number | undefined
  /**
   * The memory limit for a node's waiting calls. Above it, the node rejects calls to entities with a backlog. Default:
   * an eighth of the heap limit.
   *
   * A client's waiting call counts as 11 kB plus three times its arguments. Sends in flight may use three quarters of
   * the limit, those to one type half of that, and those to one entity a third. A further send is tried again after
   * half a second to two minutes.
   */
  readonly waitingBytesMax?: number | undefined
  /** The threshold in milliseconds for logging a method, reminder or send as slow. Default 1,000. */
  readonly slowCallMs?: number | undefined
  /**
   * Whether the readiness probe still passes while the node is partitioned and its node lease has expired. Default
   * true.
   */
  readonly readyWhenCutOff?: boolean | undefined
}

/**
 * Throws INVALID_SETTING for malformed app settings. The cluster, sharding and replicator check their own values at
 * startup.
 */
export function checkSettings(settings: AppSettings): void {
  if (!isObject(settings)) throw invalid('settings', 'an object', settings)
  checkKnownOptions(settings, { ...OBJECTS, ...MINIMUMS, readyWhenCutOff: true }, TroupeError)
  const { readyWhenCutOff = true, ...others } = settings
  if (typeof readyWhenCutOff !== 'boolean')
    throw invalid('settings.readyWhenCutOff', 'true or false', readyWhenCutOff)
  for (const [name, value] of Object.entries<unknown>(others)) {
    if (value === undefined) continue
    const min = MINIMUMS[name]
    if (min === undefined ? isObject(value) : Number.isSafeInteger(value) && Number(value) >= min)
      continue
    const expected = min === undefined ? 'an object' : `a whole number of at least ${min}`
    throw invalid(`settings.${name}`, expected, value)
  }
  checkReplicator(settings.replicator ?? {})
}

/** Builds the replicator's settings. Pass `durable` only if the app has durable keys. */
export function replicatorSettingsOf(
  settings: AppSettings | undefined,
  durable: DurableSettings | undefined,
): Partial<ReplicatorSettings> {
  const { writeBehindMs = 0, ...rest } = settings?.replicator ?? {}
  const given = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined))
  return durable === undefined ? given : { ...given, durable: { ...durable, writeBehindMs } }
}

/**
 * Rejects replicator settings of the wrong type, some of which `DistributedData.start` tolerates. The replicator checks
 * value ranges itself.
 */
function checkReplicator(settings: NonNullable<AppSettings['replicator']>): void {
  const optional = { writeBehindMs: 0, probeIntervalMs: 0, areNeighbours: () => true }
  const samples: Record<string, unknown> = { ...defaultReplicatorSettings, ...optional }
  checkKnownOptions(settings, samples, TroupeError)
  for (const [name, value] of Object.entries(settings))
    if (value !== undefined && kindOf(value) !== kindOf(samples[name]))
      throw invalid(`settings.replicator.${name}`, kindOf(samples[name]), value)
  for (const [pattern, ms] of Object.entries(settings.expireAfterMs ?? {})) {
    const name = `settings.replicator.expireAfterMs['${pattern}']`
    if (typeof ms !== 'number') throw invalid(name, 'a number', ms)
    if (/\*./.test(pattern))
      throw new TroupeError(
        'INVALID_SETTING',
        `${name} may have * only at its end, got '${pattern}'`,
      )
  }
}

function kindOf(value: unknown): string {
  return Array.isArray(value) ? 'an array' : isObject(value) ? 'an object' : `a ${typeof value}`
}

/** Returns the cluster settings without deployment-specific ones, for `troupe dev` and tests. */
export function portableCluster(settings: AppSettings | undefined): Partial<ClusterSettings> {
  const entries = Object.entries(settings?.cluster ?? {})
  return Object.fromEntries(entries.filter(([name]) => !DEPLOYMENT.test(name)))
}

/**
 * Returns the cluster settings that a launcher's node takes from the app. It always has an arbiter, so it also leaves out
 * an `acceptablePauseMs` that only a cluster with seeds accepts.
 */
export function launchedCluster(settings: AppSettings | undefined): Partial<ClusterSettings> {
  const portable = portableCluster(settings)
  const { acceptablePauseMs: ms = 0, ...others } = portable
  return ms > 0 && !isArbiterPause(ms) ? others : portable
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function invalid(name: string, expected: string, value: unknown): TroupeError {
  const got = typeof value === 'number' ? value : value === null ? 'null' : `a ${typeof value}`
  return new TroupeError('INVALID_SETTING', `${name} must be ${expected}, got ${got}`)
}

const OBJECTS = { logger: true, observer: true, cluster: true, sharding: true, replicator: true }
const MINIMUMS: Readonly<Record<string, number>> = {
  databaseConnections: 4,
  memoryBytesMax: 1,
  waitingBytesMax: 1,
  slowCallMs: 1,
}
const DEPLOYMENT =
  /^(transport|host|port|advertised\w+|seeds|secret|insecure|tls|arbiter|downing|minMembers\w*)$/
