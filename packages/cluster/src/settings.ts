import type { Logger } from '@troupe/actor'
import { checkNotUndefined, unknownOptionText } from '@troupe/actor/spi'
import type { Arbiter } from './arbiter/roster.ts'
import { ClusterError, clusterError } from './errors.ts'
import { downingFingerprint, downingRules, type DowningSettings } from './downing/settings.ts'
import { ROLES_MAX, WORD_BYTES_MAX } from './membership/gossip-codec.ts'
import { formatAddress, isAddress, parseAddress } from './node-address.ts'
import { checkLinkSettings, defaultLinkSettings, type LinkSettings } from './links/link-settings.ts'
import { checkSecurity, type SecuritySettings } from './security-settings.ts'

/** One node's cluster settings. Unusable values are rejected with INVALID_SETTING. */
export interface ClusterSettings extends LinkSettings, SecuritySettings {
  /**
   * The link transport: `websocket` (default), or `local` for worker threads of one process, unreachable from outside
   * it. Must match on all nodes. Both use `host:port` addresses.
   */
  readonly transport: 'websocket' | 'local'
  /** Where to listen. Default `127.0.0.1`; anything beyond loopback needs `secret` or `tls`. */
  readonly host: string
  /** The port to listen on. Default 0: any free port. */
  readonly port: number
  /** The host at which other nodes reach this one, if it differs from `host`. */
  readonly advertisedHost: string | undefined
  /** The port at which other nodes reach this one, if it differs from `port`, as with `docker run -p`. */
  readonly advertisedPort?: number | undefined
  /**
   * Addresses (`host:port`) to join through. Without any, the node forms its own cluster. The first seed forms the
   * cluster if no other seed is in one; if some do not reply, it needs a majority of the seeds.
   */
  readonly seeds: readonly string[]
  /**
   * Replaces `seeds` and `downing`: nodes find each other through this record, and run entities and singletons
   * only while they renew a lease of `acceptablePauseMs` in it. Set on all nodes or none. Default: none.
   */
  readonly arbiter?: Arbiter | undefined
  /** This node's roles, visible to other nodes in its {@link Member}. */
  readonly roles: readonly string[]
  /**
   * The application's version, visible to other nodes in this node's {@link Member}. Default `0.0.0`. A promise delays
   * joining until it resolves.
   */
  readonly appVersion: string | Promise<string>
  /** The number of members required before any becomes Up. Default 1. */
  readonly minMembers: number
  /** The number of members required for each role before any member becomes Up. Default: none. */
  readonly minMembersByRole: Readonly<Record<string, number>>
  /**
   * Named values that must match on all nodes; a node that differs cannot join. A name that only one side has is
   * ignored. `downing` is always compared.
   */
  readonly mustAgree: Readonly<Record<string, string>>
  /** Whether receptionist registrations are shared with other nodes. Default true. */
  readonly clusterReceptionist: boolean

  /** How often to gossip with one random node, in milliseconds. */
  readonly gossipIntervalMs: number
  /** How often the leader tries to advance members' status, in milliseconds. */
  readonly leaderIntervalMs: number
  /** How often to send heartbeats, and to look for missing ones, in milliseconds. */
  readonly heartbeatIntervalMs: number
  /** How long a heartbeat may be overdue without raising suspicion, in milliseconds. Covers process pauses. */
  readonly acceptablePauseMs: number
  /**
   * The suspicion level (phi) at which a node counts as unreachable. A higher value gives fewer false alarms but slower
   * detection.
   */
  readonly phiThreshold: number
  /** How many nodes send heartbeats to each node. */
  readonly monitoredBy: number
  /** The interval between join attempts, in milliseconds. */
  readonly joinRetryMs: number
  /**
   * How long the first seed waits for silent seeds before forming a cluster with a majority, in milliseconds. It always
   * waits at least as long as downing takes.
   */
  readonly seedTimeoutMs: number
  /** How long reachability must not have changed before nodes are downed, in milliseconds. */
  readonly stableAfterMs: number
  /**
   * Chooses which nodes are downed in a partition; must match on all nodes. Default: the smaller side. See
   * docs/runtime/seeds-and-downing.md.
   */
  readonly downing: DowningSettings
  /** How long a leaving node waits to become Exiting before it shuts down anyway, in milliseconds. */
  readonly leaveTimeoutMs: number
  /**
   * How long the leader waits, while a member is unreachable, before making joining nodes WeaklyUp, in milliseconds.
   * Default 7 s; 0 disables it.
   */
  readonly weaklyUpAfterMs: number
  /**
   * After a process pause longer than this many milliseconds, the node is fenced until a majority confirms its
   * membership. Default 10 s. Keep it below the time that downing takes. A series of shorter pauses also fences the
   * node, if it reaches no majority between them. Nodes that paused together confirm each other.
   */
  readonly stallLimitMs: number
  /** How long removed nodes are remembered so that late gossip cannot bring them back, in milliseconds. */
  readonly tombstoneMs: number
}

/** The defaults of `Cluster.start`, tuned for real networks. */
export const defaultClusterSettings: ClusterSettings = {
  transport: 'websocket',
  host: '127.0.0.1',
  port: 0,
  advertisedHost: undefined,
  advertisedPort: undefined,
  seeds: [],
  arbiter: undefined,
  secret: undefined,
  tls: undefined,
  insecure: false,
  roles: [],
  appVersion: '0.0.0',
  minMembers: 1,
  minMembersByRole: {},
  mustAgree: {},
  clusterReceptionist: true,
  gossipIntervalMs: 1_000,
  leaderIntervalMs: 1_000,
  heartbeatIntervalMs: 1_000,
  acceptablePauseMs: 4_000,
  phiThreshold: 8,
  monitoredBy: 9,
  joinRetryMs: 1_000,
  seedTimeoutMs: 5_000,
  stableAfterMs: 20_000,
  downing: { strategy: 'KeepMajority' },
  leaveTimeoutMs: 10_000,
  weaklyUpAfterMs: 7_000,
  stallLimitMs: 10_000,
  tombstoneMs: 86_400_000,
  ...defaultLinkSettings,
}

/**
 * Returns shorter timeouts for nodes on one machine. A killed node is then removed after about six seconds instead of
 * half a minute.
 */
export function localClusterSettings(): Partial<ClusterSettings> {
  return {
    gossipIntervalMs: 250,
    leaderIntervalMs: 250,
    heartbeatIntervalMs: 500,
    acceptablePauseMs: 2_000,
    joinRetryMs: 250,
    seedTimeoutMs: 3_000,
    stableAfterMs: 3_000,
    leaveTimeoutMs: 4_000,
    weaklyUpAfterMs: 3_000,
    stallLimitMs: 3_000,
    reconnectMs: 250,
  }
}

/**
 * Fills in defaults for missing or undefined settings, and rejects unusable or unsafe ones. Also rejects unknown names:
 * with the typo `seed` for `seeds`, a node would form its own cluster.
 */
export function clusterSettings(
  overrides: Partial<ClusterSettings> = {},
  log?: Logger,
): ClusterSettings {
  const said = Object.entries(overrides).filter(([, value]) => value !== undefined)
  for (const [name] of said) {
    if (!(name in defaultClusterSettings))
      throw clusterError('INVALID_SETTING', unknownOptionText(name, defaultClusterSettings))
  }
  const chosen: ClusterSettings = { ...defaultClusterSettings, ...Object.fromEntries(said) }
  // `downing.stableAfterMs` overrides the top-level setting, so that all components use the same value.
  const settings = {
    ...chosen,
    stableAfterMs: chosen.downing.stableAfterMs ?? chosen.stableAfterMs,
    ...(chosen.arbiter !== undefined && { downing: arbiterDowning(chosen) }),
  }
  for (const [name, value] of Object.entries(settings)) {
    if (typeof value === 'number' && !(value > 0 || (MAY_BE_ZERO.includes(name) && value === 0))) {
      throw clusterError('INVALID_SETTING', `${name} must be > 0, got ${value}`)
    }
  }
  downingRules(settings.downing, settings.stableAfterMs)
  checkMembership(settings)
  for (const seed of settings.seeds) parseAddress(seed)
  if (settings.acceptablePauseMs < settings.heartbeatIntervalMs) {
    throw clusterError('INVALID_SETTING', 'acceptablePauseMs must be at least heartbeatIntervalMs')
  }
  checkLinkSettings(settings)
  checkSecurity(settings)
  const { transport } = settings
  if (transport !== 'websocket' && transport !== 'local') {
    throw clusterError(
      'INVALID_SETTING',
      `transport must be 'websocket' or 'local', got ${JSON.stringify(transport)}`,
    )
  }
  const isProtected =
    transport === 'local' || settings.secret !== undefined || settings.tls !== undefined
  // A secret authenticates the links, but does not encrypt them.
  if (!isLoopback(settings.host) && isProtected) checkNotUndefined(overrides, 'tls', ClusterError)
  if (!isLoopback(settings.host) && !isProtected) {
    if (!settings.insecure) {
      throw clusterError(
        'INSECURE_BIND',
        `${formatAddress(settings.host, settings.port)} can be reached from other machines, and any unauthenticated peer ` +
          `could join the cluster; set \`secret\` to a string all nodes share, or \`tls\` to certificates, or \`insecure: true\` to accept that`,
      )
    }
    log?.warn(
      { host: settings.host },
      'cluster port is unauthenticated; any peer that reaches it can join. Set secret or tls',
    )
  }
  const { advertisedPort = 1 } = settings
  if (!Number.isInteger(advertisedPort) || advertisedPort > 65_535) {
    throw clusterError(
      'INVALID_SETTING',
      `advertisedPort must be an integer from 1 to 65535, got ${JSON.stringify(advertisedPort)}`,
    )
  }
  const advertised = settings.advertisedHost ?? settings.host
  if (!isAddress(formatAddress(advertised, 1)) || WILDCARDS.includes(advertised)) {
    throw clusterError(
      'INVALID_SETTING',
      `other nodes cannot reach this one at ${JSON.stringify(advertised)}; set advertisedHost to a host name or address of this machine`,
    )
  }
  return settings
}

/** Validates the arbiter's settings, and disables the split brain resolver. */
function arbiterDowning(settings: ClusterSettings): DowningSettings {
  const { arbiter, seeds, downing, acceptablePauseMs } = settings
  const refuse = (message: string): never => {
    throw clusterError('INVALID_SETTING', message)
  }
  if (typeof arbiter?.read !== 'function' || typeof arbiter.swap !== 'function')
    refuse('arbiter must have the methods read and swap')
  if (seeds.length > 0) refuse('arbiter replaces seeds; set only one of them')
  if (downing !== defaultClusterSettings.downing)
    refuse('downing does not apply when a store is the arbiter; remove it, or join through seeds')
  if (!isArbiterPause(acceptablePauseMs))
    refuse(
      `acceptablePauseMs must be finite and at least 2000 with an arbiter, got ${acceptablePauseMs}`,
    )
  return { strategy: 'Manual' }
}

/** Whether an arbiter works with this `acceptablePauseMs`, which is also its node lease. */
export function isArbiterPause(ms: number): boolean {
  return ms >= 2_000 && ms < Infinity
}

function checkMembership(settings: ClusterSettings): void {
  const { minMembers, minMembersByRole, roles, appVersion, heartbeatIntervalMs } = settings
  for (const [name, count] of Object.entries({ '': minMembers, ...minMembersByRole })) {
    if (Number.isSafeInteger(count) && count >= 1) continue
    const what = name === '' ? 'minMembers' : `minMembersByRole.${name}`
    throw clusterError('INVALID_SETTING', `${what} must be an integer >= 1, got ${count}`)
  }
  for (const word of [...roles, ...(typeof appVersion === 'string' ? [appVersion] : [])]) {
    const length = new TextEncoder().encode(word).length
    if (length < 1 || length > WORD_BYTES_MAX) {
      throw clusterError(
        'INVALID_SETTING',
        `roles and appVersion must have 1 to ${WORD_BYTES_MAX} bytes, got ${JSON.stringify(word)}`,
      )
    }
  }
  if (roles.length > ROLES_MAX) {
    throw clusterError('INVALID_SETTING', `a node has at most ${ROLES_MAX} roles`)
  }
  if (settings.stallLimitMs <= heartbeatIntervalMs) {
    throw clusterError('INVALID_SETTING', 'stallLimitMs must be more than heartbeatIntervalMs')
  }
}

/** Collects the settings that must match on all nodes, by name. */
export function joinConfigOf(settings: ClusterSettings): ReadonlyMap<string, string> {
  const rules = downingRules(settings.downing, settings.stableAfterMs)
  const downing = settings.arbiter === undefined ? downingFingerprint(rules) : 'by an arbiter'
  return new Map([...Object.entries(settings.mustAgree), ['downing', downing]])
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(?:\.\d{1,3}){3}$/.test(host)
}

/** Hosts that bind all interfaces, and cannot be advertised to peers. */
const WILDCARDS: readonly string[] = ['0.0.0.0', '::']
/** Settings for which 0 means disabled or automatic. */
const MAY_BE_ZERO: readonly string[] = ['port', 'weaklyUpAfterMs', 'busyPollMs']
