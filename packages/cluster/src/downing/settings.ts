import { checkNames } from '@troupe/actor/spi'
import { clusterError, ClusterError } from '../errors.ts'
import type { Lease } from '../lease.ts'
import type { UniqueAddress } from '../node-address.ts'

/** Who stays when the net splits; see docs/seeds-and-downing.md for which one when. */
export const DOWNING_STRATEGIES = [
  /** The side with more voting members; of equal halves the one with the lowest address. */
  'KeepMajority',
  /** The side that has at least `quorumSize` voting members. */
  'StaticQuorum',
  /** The side with the oldest member, unless that one is alone (`downIfAlone`). */
  'KeepOldest',
  /** Nobody: every node ends, and whoever looks after processes starts them again. */
  'DownAll',
  /** The side that gets a lease; the one with fewer members asks later. */
  'LeaseMajority',
  /** Whoever people say: nothing is decided by itself. */
  'Manual',
] as const
/** One of `DOWNING_STRATEGIES`. */
export type DowningStrategy = (typeof DOWNING_STRATEGIES)[number]

/** How the cluster decides who goes when members cannot reach each other. The same on all nodes. */
export interface DowningSettings {
  /** Default `KeepMajority`. */
  readonly strategy?: DowningStrategy | undefined
  /** Only members with this role vote, or are the oldest. Default: all. Without one of them all go. */
  readonly role?: string | undefined
  /** For `StaticQuorum`, where it is required: votes that a side needs. More than half of the largest cluster. */
  readonly quorumSize?: number | undefined
  /** For `KeepOldest`: the oldest goes when it is alone on its side against two or more. Default true. */
  readonly downIfAlone?: boolean | undefined
  /** How long nothing must have changed before a decision, in milliseconds. Default: `stableAfterMs` of the cluster. */
  readonly stableAfterMs?: number | undefined
  /**
   * When reachability goes on changing for `stableAfterMs` and this, in milliseconds, every node downs
   * all. Default three quarters of `stableAfterMs`, at least 4 s; 0 for never.
   */
  readonly downAllWhenUnstableMs?: number | undefined
  /** For `LeaseMajority`, where it is required: the lease of this cluster, as `owner` asks for it. */
  readonly lease?: ((owner: UniqueAddress) => Lease) | undefined
  /** How long to wait for an answer about the lease, in milliseconds. Default 5,000. */
  readonly leaseTimeoutMs?: number | undefined
  /** How long the side with fewer members waits before it asks for the lease, in milliseconds. Default 2,000. */
  readonly leaseMinorityDelayMs?: number | undefined
  /** How long the lease is kept after those who went are removed, in milliseconds. Default 40,000. */
  readonly leaseReleaseAfterMs?: number | undefined
}

/** `DowningSettings`, complete and checked. */
export interface DowningRules {
  readonly strategy: DowningStrategy
  readonly role: string | undefined
  readonly quorumSize: number
  readonly downIfAlone: boolean
  readonly stableAfterMs: number
  /** 0: never. */
  readonly downAllWhenUnstableMs: number
  readonly lease: ((owner: UniqueAddress) => Lease) | undefined
  readonly leaseTimeoutMs: number
  readonly leaseMinorityDelayMs: number
  readonly leaseReleaseAfterMs: number
}

/** Fills in defaults. INVALID_SETTING for what cannot work. */
export function downingRules(settings: DowningSettings, stableAfterMs: number): DowningRules {
  const stable = settings.stableAfterMs ?? stableAfterMs
  const rules: DowningRules = {
    strategy: settings.strategy ?? 'KeepMajority',
    role: settings.role,
    quorumSize: settings.quorumSize ?? 0,
    downIfAlone: settings.downIfAlone ?? true,
    stableAfterMs: stable,
    downAllWhenUnstableMs:
      settings.downAllWhenUnstableMs ?? Math.max(UNSTABLE_MS_MIN, UNSTABLE_FACTOR * stable),
    lease: settings.lease,
    leaseTimeoutMs: settings.leaseTimeoutMs ?? LEASE_TIMEOUT_MS,
    leaseMinorityDelayMs: settings.leaseMinorityDelayMs ?? LEASE_MINORITY_DELAY_MS,
    leaseReleaseAfterMs: settings.leaseReleaseAfterMs ?? LEASE_RELEASE_AFTER_MS,
  }
  // Every rule has a setting of its name.
  checkNames(settings, rules, ClusterError)
  check(rules)
  return rules
}

function check(rules: DowningRules): void {
  const { strategy, quorumSize } = rules
  if (!DOWNING_STRATEGIES.includes(strategy)) {
    refuse(
      `downing.strategy must be one of ${DOWNING_STRATEGIES.join(', ')}, got ${JSON.stringify(strategy)}`,
    )
  }
  if (rules.role === '') refuse('downing.role must not be empty; leave it out if all members vote')
  if (strategy === 'StaticQuorum' && !(Number.isSafeInteger(quorumSize) && quorumSize >= 1)) {
    refuse(
      `downing.quorumSize must be a whole number >= 1 with StaticQuorum, got ${quorumSize}; ` +
        'more than half of the nodes that there will ever be',
    )
  }
  if (strategy === 'LeaseMajority' && rules.lease === undefined) {
    refuse('downing.lease is required with LeaseMajority')
  }
  for (const name of ['stableAfterMs', 'leaseTimeoutMs'] as const) {
    if (!(rules[name] > 0)) refuse(`downing.${name} must be > 0, got ${rules[name]}`)
  }
  for (const name of [
    'downAllWhenUnstableMs',
    'leaseMinorityDelayMs',
    'leaseReleaseAfterMs',
  ] as const) {
    if (!(rules[name] >= 0)) refuse(`downing.${name} must be >= 0, got ${rules[name]}`)
  }
}

function refuse(message: string): never {
  throw clusterError('INVALID_SETTING', message)
}

/** Equal on nodes that come to the same decisions: to compare when a node joins. */
export function downingFingerprint(rules: DowningRules): string {
  const { strategy, role = '', quorumSize, downIfAlone, stableAfterMs } = rules
  const details = [
    strategy === 'StaticQuorum' ? `quorum ${quorumSize}` : '',
    strategy === 'KeepOldest' ? `down if alone ${downIfAlone}` : '',
    role === '' ? '' : `role ${role}`,
  ].filter((detail) => detail !== '')
  return [strategy, ...details, `stable after ${stableAfterMs} ms`].join(', ')
}

/**
 * How long whoever takes over from a downed member waits after its removal, so that it has stopped
 * even if nobody could tell it: `stableAfterMs`. 0 where people decide, who have to know.
 */
export function removalMarginMs({ strategy, stableAfterMs }: DowningRules): number {
  return strategy === 'Manual' ? 0 : stableAfterMs
}

const UNSTABLE_MS_MIN = 4_000
const UNSTABLE_FACTOR = 0.75
const LEASE_TIMEOUT_MS = 5_000
const LEASE_MINORITY_DELAY_MS = 2_000
const LEASE_RELEASE_AFTER_MS = 40_000
