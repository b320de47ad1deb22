import { unknownName } from '@troupe/actor/spi'
import type { Member } from '@troupe/cluster'
import { type Crdt, type CrdtType, VALUE_BYTES_LIMIT, VALUE_BYTES_MAX } from '@troupe/crdt'
import type { DurableSettings } from './durable/durable-store.ts'
import { ReplicatorError } from './errors.ts'

/** Settings of one replica; what cannot work is refused (INVALID_SETTING). */
export interface ReplicatorSettings {
  /** How often to compare digests with one random node, in milliseconds. Repairs what deltas missed. */
  readonly gossipIntervalMs: number
  /** What was sent and not acknowledged for this long is sent again, in milliseconds; doubles while nothing comes back. */
  readonly resendMs: number
  /** Most bytes of state in one message; larger values travel in several. */
  readonly messageBytesMax: number
  /**
   * Most bytes of one value that this node puts into a register or map, or adds to a set: from 1 KiB to
   * 960 KiB. An update with a larger one gets a `ModifyFailure` (INVALID_VALUE); everything else goes on.
   * What others have written is taken all the same. Default 512 KiB.
   */
  readonly valueBytesMax: number
  /** Most bytes on their way to one node; what does not fit waits for acknowledgements. */
  readonly windowBytes: number
  /**
   * Most keys of this node, deleted ones included until they are forgotten. An update that would make
   * another one gets a `ModifyFailure` (TOO_MANY_KEYS). Keys that others have made are taken all the same.
   */
  readonly keysMax: number
  /**
   * How often to write something small and see how long it takes until all members have it, in
   * milliseconds: `convergenceMs` of the metrics. Default: never.
   */
  readonly probeIntervalMs?: number
  /**
   * How long removals are remembered, in milliseconds: longer than any node should be away. The same on all
   * nodes; who meets one with another value logs a warning.
   */
  readonly tombstoneMs: number
  /**
   * How long after its removal the leader takes over what a member wrote into counters and the like, in
   * milliseconds during which all members could be reached: by then it has spread.
   */
  readonly pruneAfterMs: number
  /**
   * Keys that go when no node has read or written them for so many milliseconds, by name or, with a `*`
   * at the end, by how their names begin. Default: none. The same on all nodes; who meets one with others
   * logs a warning. After a member has crashed, the time starts again for all keys.
   */
  readonly expireAfterMs: Readonly<Record<string, number>>
  /**
   * Whether two members tell each other of changes; what one hears it passes on to its other neighbours.
   * For clusters in which not every two nodes should talk much, such as those of several regions. The same
   * on all nodes, for `(a, b)` as for `(b, a)`; every member should be reached over neighbours, or it
   * depends on repair. Two nodes that do not agree on it log a warning. Default: everybody tells everybody, which
   * takes the fewest bytes in all.
   */
  readonly areNeighbours?: (a: Member, b: Member) => boolean
  /** Types of values beyond those this package brings, so that replicas of them are taken from others. */
  readonly types: readonly CrdtType<Crdt>[]
  /** Keys that are also kept on disk. Default: none. */
  readonly durable?: DurableSettings
}

/** What holds unless it was started with other settings. */
export const defaultReplicatorSettings: ReplicatorSettings = {
  gossipIntervalMs: 2_000,
  resendMs: 500,
  messageBytesMax: 60 * 1_024,
  valueBytesMax: VALUE_BYTES_MAX,
  windowBytes: 1_024 * 1_024,
  keysMax: 1_000_000,
  tombstoneMs: 86_400_000,
  pruneAfterMs: 300_000,
  expireAfterMs: {},
  types: [],
}

/** Fills in defaults and refuses what cannot work, unknown names included: `durabel` would store nothing. */
export function replicatorSettings(
  overrides: Partial<ReplicatorSettings> = {},
): ReplicatorSettings {
  const settings = { ...defaultReplicatorSettings, ...overrides }
  const {
    types: _types,
    areNeighbours: _areNeighbours,
    durable,
    expireAfterMs,
    ...numbers
  } = settings
  for (const name of Object.keys(numbers)) {
    if (!(name in defaultReplicatorSettings) && name !== 'probeIntervalMs')
      throw new ReplicatorError('INVALID_SETTING', unknownName(name, defaultReplicatorSettings))
  }
  const times = Object.entries({ ...expireAfterMs }).map(
    ([key, ms]) => [`expireAfterMs: ${key}`, ms] as const,
  )
  for (const [name, value] of [...Object.entries(numbers), ...times]) {
    if (!(value > 0)) {
      throw new ReplicatorError('INVALID_SETTING', `${name} must be > 0, got ${value}`)
    }
  }
  if (durable !== undefined && !((durable.writeBehindMs ?? 0) >= 0)) {
    throw new ReplicatorError(
      'INVALID_SETTING',
      `durable.writeBehindMs must be >= 0, got ${durable.writeBehindMs}`,
    )
  }
  if (settings.messageBytesMax > MESSAGE_BYTES_LIMIT) {
    throw new ReplicatorError(
      'INVALID_SETTING',
      `messageBytesMax must be at most ${MESSAGE_BYTES_LIMIT}, or a frame could not hold it; got ${settings.messageBytesMax}`,
    )
  }
  const { valueBytesMax } = settings
  if (valueBytesMax < VALUE_BYTES_LEAST || valueBytesMax > VALUE_BYTES_LIMIT) {
    throw new ReplicatorError(
      'INVALID_SETTING',
      `valueBytesMax must be from ${VALUE_BYTES_LEAST} to ${VALUE_BYTES_LIMIT}, got ${valueBytesMax}; split larger values into several entries`,
    )
  }
  if (settings.windowBytes < settings.messageBytesMax) {
    throw new ReplicatorError('INVALID_SETTING', 'windowBytes must be at least messageBytesMax')
  }
  if (settings.tombstoneMs <= settings.gossipIntervalMs) {
    throw new ReplicatorError(
      'INVALID_SETTING',
      'tombstoneMs must be greater than gossipIntervalMs',
    )
  }
  return settings
}

/** Smaller values are not always measured. */
const VALUE_BYTES_LEAST = 1_024

/** A message larger than this is never sent: the frame around it would break the link. */
export const MESSAGE_BYTES_LIMIT: number = 1_024 * 1_024

/** Whether Troupe itself owns the key: shard homes, remembered entities, the probe. Expiry and `keysMax` spare these. */
export function isRuntimeKey(name: string): boolean {
  return RUNTIME_KEY.test(name)
}

const RUNTIME_KEY = /^(sharding(-locations)?\||shard-\|daemon\||shard-.+\|\d+\|\d+$|troupe\/probe$)/

/**
 * What was said about keys, by name, or by pattern: one that ends with `*` means all keys that begin
 * with what comes before it. The name itself counts first, then the longest pattern.
 */
export class KeyPatterns<T> {
  readonly #names: ReadonlyMap<string, T>
  readonly #prefixes: readonly (readonly [string, T])[]

  constructor(patterns: Iterable<readonly [string, T]>) {
    const all = [...patterns]
    this.#names = new Map(all.filter(([pattern]) => !pattern.endsWith('*')))
    this.#prefixes = all
      .filter(([pattern]) => pattern.endsWith('*'))
      .map(([pattern, value]) => [pattern.slice(0, -1), value] as const)
      .toSorted(([a], [b]) => b.length - a.length)
  }

  find(name: string): T | undefined {
    return this.#names.get(name) ?? this.#prefixes.find(([prefix]) => name.startsWith(prefix))?.[1]
  }
}
