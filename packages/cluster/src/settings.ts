import type { Logger } from '@troupe/actor'
import { unknownName } from '@troupe/actor/spi'
import type { Arbiter } from './arbiter/roster.ts'
import { clusterError } from './errors.ts'
import { downingFingerprint, downingRules, type DowningSettings } from './downing/settings.ts'
import { ROLES_MAX, WORD_BYTES_MAX } from './membership/gossip-codec.ts'
import { formatAddress, isAddress, parseAddress } from './node-address.ts'
import { checkLinkSettings, defaultLinkSettings, type LinkSettings } from './links/link-settings.ts'
import { checkSecurity, type SecuritySettings } from './security-settings.ts'

/** Settings of one node in its cluster; what cannot work is refused (INVALID_SETTING). */
export interface ClusterSettings extends LinkSettings, SecuritySettings {
  /**
   * What links are made of: `websocket`, or `local` for nodes in worker threads of one process, which
   * nobody outside of it can reach. The same on all nodes; addresses look alike. Default `websocket`.
   */
  readonly transport: 'websocket' | 'local'
  /** Where to listen. Default `127.0.0.1`; anything beyond loopback needs `secret` or `tls`. */
  readonly host: string
  /** Default 0: any free port. */
  readonly port: number
  /** The host under which the others reach this node, if it differs from `host`. */
  readonly advertisedHost: string | undefined
  /** The port at which other nodes reach this one, if it differs from `port`, as with `docker run -p`. */
  readonly advertisedPort?: number | undefined
  /**
   * Addresses (`host:port`) to join through; none: this node alone. The first starts the cluster when
   * the others have none; while some are silent it needs a majority of them.
   */
  readonly seeds: readonly string[]
  /**
   * Replaces `seeds` and `downing`: nodes find each other through this record, and run entities and singletons
   * only while they renew a lease of `acceptablePauseMs` in it. Set on all nodes or none. Default: none.
   */
  readonly arbiter?: Arbiter | undefined
  /** What this node is for; others see it in its `Member`. */
  readonly roles: readonly string[]
  /**
   * Which version of the application this is; others see it in its `Member`. Default `0.0.0`. A promise
   * delays joining until it is known.
   */
  readonly appVersion: string | Promise<string>
  /** How many members there have to be before the leader makes anybody Up. Default 1. */
  readonly minMembers: number
  /** Likewise for members with a role. Default: none. */
  readonly minMembersByRole: Readonly<Record<string, number>>
  /**
   * More that all nodes must have set alike, by name: who differs is not let in. What only one of both
   * sides has is not compared. `downing` is compared always.
   */
  readonly mustAgree: Readonly<Record<string, string>>
  /** Whether services registered on this node are found on the others, and theirs here. Default: true. */
  readonly clusterReceptionist: boolean

  /** How often to gossip with one random node, in milliseconds. */
  readonly gossipIntervalMs: number
  /** How often the leader looks whether members can move on, in milliseconds. */
  readonly leaderIntervalMs: number
  /** How often to send heartbeats, and to look for missing ones, in milliseconds. */
  readonly heartbeatIntervalMs: number
  /** Silence beyond the usual that is not worth worrying about, in milliseconds. Covers pauses of the process. */
  readonly acceptablePauseMs: number
  /** Suspicion (phi) above which a node counts as unreachable. Higher: fewer false alarms, later true ones. */
  readonly phiThreshold: number
  /** How many nodes send heartbeats to each node. */
  readonly monitoredBy: number
  /** How often the seeds are asked again, in milliseconds. */
  readonly joinRetryMs: number
  /**
   * How long the first seed looks for silent seeds before it starts a cluster with a majority of them,
   * in milliseconds. It waits longer when downing takes longer: see Joining.
   */
  readonly seedTimeoutMs: number
  /** How long reachability must not have changed before nodes are downed, in milliseconds. */
  readonly stableAfterMs: number
  /** Who goes when the net splits, the same on all nodes. Default: the smaller part. See docs/seeds-and-downing.md. */
  readonly downing: DowningSettings
  /** How long a node that leaves waits for the others to let it go, in milliseconds. */
  readonly leaveTimeoutMs: number
  /**
   * How long the leader waits, while somebody is unreachable, before those who want to join become
   * WeaklyUp, in milliseconds; 0: they do not. Default 7 s.
   */
  readonly weaklyUpAfterMs: number
  /**
   * A node that stood still for longer, in milliseconds, does nothing for others before a majority of
   * the members has confirmed that it is still one. Default 10 s; less than it takes to be downed.
   */
  readonly stallLimitMs: number
  /** How long removed nodes are remembered so that late gossip cannot bring them back, in milliseconds. */
  readonly tombstoneMs: number
}

/** What holds unless `Cluster.start` is told otherwise: values for real networks. */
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
 * For nodes of one machine: everything that waits for a network waits less. A killed node is gone
 * from the cluster after about six seconds instead of half a minute.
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
 * Fills in defaults, also for what is undefined, and refuses what cannot work or would be unsafe, unknown
 * names included: with `seed` for `seeds` a node would found a cluster of its own.
 */
export function clusterSettings(
  overrides: Partial<ClusterSettings> = {},
  log?: Logger,
): ClusterSettings {
  const said = Object.entries(overrides).filter(([, value]) => value !== undefined)
  for (const [name] of said) {
    if (!(name in defaultClusterSettings))
      throw clusterError('INVALID_SETTING', unknownName(name, defaultClusterSettings))
  }
  const chosen: ClusterSettings = { ...defaultClusterSettings, ...Object.fromEntries(said) }
  // Others wait as long as downing does, whichever of both settings says so.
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

/** With an arbiter the split brain resolver decides nothing. */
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
  if (!(acceptablePauseMs >= 2_000 && acceptablePauseMs < Infinity))
    refuse(
      `acceptablePauseMs must be finite and at least 2000 with an arbiter, got ${acceptablePauseMs}`,
    )
  return { strategy: 'Manual' }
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

/** What all nodes of a cluster must have set alike, by name. */
export function joinConfigOf(settings: ClusterSettings): ReadonlyMap<string, string> {
  const rules = downingRules(settings.downing, settings.stableAfterMs)
  const downing = settings.arbiter === undefined ? downingFingerprint(rules) : 'by an arbiter'
  return new Map([...Object.entries(settings.mustAgree), ['downing', downing]])
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(?:\.\d{1,3}){3}$/.test(host)
}

/** Hosts that mean all addresses of this machine, and none to anybody else. */
const WILDCARDS: readonly string[] = ['0.0.0.0', '::']
/** Settings that 0 switches off, or leaves to others. */
const MAY_BE_ZERO: readonly string[] = ['port', 'weaklyUpAfterMs', 'busyPollMs']
