import { unknownOptionText } from '@troupe/actor/spi'
import { ShardingError } from './errors.ts'
import { PASSIVATION_ORDERS, type PassivationOrder } from './passivation/passivation-order.ts'

/** The sharding settings of one entity type. Invalid values throw INVALID_SETTING. */
export interface ShardingSettings {
  /** How many shards a type has; the same on every node, and never changed while the cluster runs. */
  readonly shards: number
  /** A new cluster allocates no shards until this many hosting nodes are Up and registered. */
  readonly hostsMin: number
  /**
   * Milliseconds without a message before an entity is passivated, unless it is remembered or has pending work. 0 means
   * never. Pending work is a queued or stashed message, async work, a single timer that does not keep restarting, or a
   * child's shrinking backlog.
   */
  readonly passivateAfterMs: number
  /**
   * The maximum number of this type's entities per node. Starting another passivates one. 0 means unlimited. Ignored
   * with `rememberEntities`.
   */
  readonly entitiesMax: number
  /** Selects the entity to passivate when `entitiesMax` is exceeded. */
  readonly passivateFirst: PassivationOrder
  /**
   * The maximum number of queued messages per entity. Further ones become dead letters (MailboxFull), and an ask fails
   * immediately. The stop message always fits. 0 means unlimited, or `commandsMax` for persistent entities.
   */
  readonly mailboxCapacity: number
  /**
   * The maximum number of messages that a node buffers for moving shards, shards without a known owner, and stopping
   * entities. Further ones are dropped (ShardBufferFull). Mailbox contents that move with a shard get extra room.
   */
  readonly bufferMax: number
  /** The retry interval for requests between regions and the coordinator, in milliseconds. */
  readonly retryMs: number
  /** The interval between the coordinator's rebalancing checks, in milliseconds. */
  readonly rebalanceMs: number
  /** The maximum number of shards rebalanced at once. A leaving node hands off all its shards regardless. */
  readonly movesMax: number
  /**
   * The maximum fraction of shards rebalanced at once, above 0 and up to 1. The lower of this and `movesMax` applies,
   * but at least one shard may move.
   */
  readonly movesShareMax: number
  /**
   * How long a handoff waits for all nodes to start buffering, in milliseconds. Also how long an entity may take to
   * stop after emptying its mailbox, before it is stopped by force.
   */
  readonly handOffTimeoutMs: number
  /**
   * How many remembered entities a node starts automatically per second, after a handoff or cluster start. A message
   * starts its entity immediately.
   */
  readonly startsPerSecond: number
  /**
   * Milliseconds before a remembered entity that failed or stopped itself restarts, unless a message starts it sooner.
   */
  readonly restartAfterMs: number
  /**
   * How long the entities of a leaving node may run, in milliseconds. After 60% of it, their unhandled messages go to
   * the new owner. That transfer may take another `handOffTimeoutMs`. If an app leaves it unset, running `entity()`
   * methods get extra time.
   */
  readonly leaveTimeoutMs: number
}

/** The defaults for omitted sharding settings. */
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

/** Fills in defaults, and throws on invalid values or unknown names. */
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
      throw new ShardingError('INVALID_SETTING', unknownOptionText(name, defaultShardingSettings))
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

/** Returns how many shards may be rebalanced at once. */
export function concurrentMovesMax({ movesMax, movesShareMax, shards }: ShardingSettings): number {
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
/** Limits the shard count, so that a region's registration fits in one message. */
export const SHARDS_MAX = 10_000

interface Options {
  readonly role?: string
  readonly coordinatorRole?: string
  readonly rememberEntities?: boolean
  readonly lease?: unknown
}

/**
 * Returns the start options that must match across nodes. `takesPart` means that this node hosts or may coordinate;
 * otherwise only the roles matter.
 */
export function optionsThatMustMatch(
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

/** The length limit of a reported option, which exceeds any valid role's length. */
export const OPTION_LENGTH_MAX = 200
