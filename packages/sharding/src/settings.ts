import { unknownName } from '@troupe/actor/spi'
import { ShardingError } from './errors.ts'
import { PASSIVATION_ORDERS, type PassivationOrder } from './passivation/passivation-order.ts'

/** Settings of one type's shards; what cannot work is refused (INVALID_SETTING). */
export interface ShardingSettings {
  /** How many shards a type has; the same on every node, and never changed while the cluster runs. */
  readonly shards: number
  /** In a new cluster no shard gets a home before so many nodes that host the type are Up and registered. */
  readonly hostsMin: number
  /**
   * An entity that got no message for this long is passivated, in milliseconds, unless it is busy or has
   * stashed messages or a pending single timer. 0: never.
   */
  readonly passivateAfterMs: number
  /** Most entities of the type that run on a node; when another one starts, one of them is passivated. 0: any number. */
  readonly entitiesMax: number
  /** Which one that is. */
  readonly passivateFirst: PassivationOrder
  /**
   * Most messages that wait for one entity; one too many becomes a dead letter (MailboxFull), and an ask is
   * told so at once. The stop message always has room. 0: any number, or for persistent entities their
   * `commandsMax`.
   */
  readonly mailboxCapacity: number
  /**
   * Most messages a node keeps: for shards whose home is not known or moving, and for entities that
   * are just ending. Further ones are dropped (ShardBufferFull).
   */
  readonly bufferMax: number
  /** How often unanswered questions between regions and coordinator are asked again, in milliseconds. */
  readonly retryMs: number
  /** How often the coordinator looks whether shards should move to even out the load, in milliseconds. */
  readonly rebalanceMs: number
  /** Most shards that move at the same time to even out the load. A leaving node gives up all its shards at once. */
  readonly movesMax: number
  /** The same as a share of all shards, above 0 to 1; the smaller of both counts, and one may always move. */
  readonly movesShareMax: number
  /**
   * In milliseconds: how long a handoff waits for all nodes to start buffering, and how long an entity may
   * take to stop once it has worked off its mailbox. After that it is stopped by force.
   */
  readonly handOffTimeoutMs: number
  /**
   * How many remembered entities a node starts in a second when nobody has told them anything: after a
   * move, or when the cluster starts. A message starts its entity at once.
   */
  readonly startsPerSecond: number
  /** A remembered entity that has failed starts again after so long, or with its next message, in milliseconds. */
  readonly restartAfterMs: number
  /**
   * How long the entities of a leaving node may run, in milliseconds. After 60% of it, their unhandled messages
   * go to the new owner. That transfer may take another `handOffTimeoutMs`.
   */
  readonly leaveTimeoutMs: number
}

/** What holds unless `start` is told otherwise. */
export const defaultShardingSettings: ShardingSettings = {
  shards: 100,
  hostsMin: 1,
  passivateAfterMs: 120_000,
  entitiesMax: 0,
  passivateFirst: 'TinyLfu',
  mailboxCapacity: 0,
  bufferMax: 100_000,
  retryMs: 1_000,
  rebalanceMs: 5_000,
  movesMax: 10,
  movesShareMax: 0.1,
  handOffTimeoutMs: 5_000,
  startsPerSecond: 1_000,
  restartAfterMs: 10_000,
  leaveTimeoutMs: 9_000,
}

/** Fills in defaults and refuses what cannot work, unknown names included. */
export function shardingSettings(overrides: Partial<ShardingSettings> = {}): ShardingSettings {
  const settings = { ...defaultShardingSettings, ...overrides }
  const { passivateFirst, ...numbers } = settings
  if (!PASSIVATION_ORDERS.includes(passivateFirst)) {
    const expected = PASSIVATION_ORDERS.join(', ')
    const message = `passivateFirst must be one of ${expected}, got ${String(passivateFirst)}`
    throw new ShardingError('INVALID_SETTING', message)
  }
  for (const [name, value] of Object.entries(numbers)) {
    if (!(name in defaultShardingSettings))
      throw new ShardingError('INVALID_SETTING', unknownName(name, defaultShardingSettings))
    const isNone = MAY_BE_NONE.has(name) && value === 0
    const isWhole = !COUNTS.has(name) || Number.isSafeInteger(value)
    if (typeof value === 'number' && isWhole && (value > 0 || isNone)) continue
    const expected = COUNTS.has(name) ? 'a whole number > 0' : 'a number > 0'
    throw new ShardingError('INVALID_SETTING', `${name} must be ${expected}, got ${String(value)}`)
  }
  if (settings.shards > SHARDS_MAX) {
    throw new ShardingError(
      'INVALID_SETTING',
      `shards must be at most ${SHARDS_MAX}, got ${settings.shards}; ten per node are plenty`,
    )
  }
  return settings
}

/** How many shards may move at the same time to even out the load. */
export function movesAtOnce({ movesMax, movesShareMax, shards }: ShardingSettings): number {
  return Math.max(1, Math.min(movesMax, Math.floor(movesShareMax * shards)))
}

const MAY_BE_NONE: ReadonlySet<string> = new Set([
  'passivateAfterMs',
  'entitiesMax',
  'mailboxCapacity',
])
const COUNTS: ReadonlySet<string> = new Set([
  'shards',
  'hostsMin',
  'entitiesMax',
  'mailboxCapacity',
  'bufferMax',
  'movesMax',
])
/** What a region reports when it registers has to fit into one message. */
export const SHARDS_MAX = 10_000

interface Options {
  readonly role?: string
  readonly coordinatorRole?: string
  readonly rememberEntities?: boolean
  readonly lease?: unknown
}

/**
 * The options of `start` that do harm where nodes differ in them, by name. `takesPart`: this node hosts
 * entities or may decide where they live; on one that only sends, fewer of them matter.
 */
export function commonOptions(
  { role = '', coordinatorRole = role, rememberEntities = false, lease }: Options,
  takesPart: boolean,
): ReadonlyMap<string, string> {
  const options = new Map([
    ['role', role.slice(0, OPTION_LENGTH_MAX)],
    ['coordinatorRole', coordinatorRole.slice(0, OPTION_LENGTH_MAX)],
  ])
  if (!takesPart) return options
  return options
    .set('rememberEntities', String(rememberEntities))
    .set('lease', String(lease !== undefined))
}

/** Longer than any role that a node can have. */
export const OPTION_LENGTH_MAX = 200
