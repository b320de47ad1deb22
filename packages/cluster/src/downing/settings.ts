import { checkKnownOptions } from '@troupe/actor/spi'
import { clusterError, ClusterError } from '../errors.ts'
import type { Lease } from '../lease.ts'
import type { UniqueAddress } from '../node-address.ts'

/** The strategies for choosing which side of a partition survives. See docs/runtime/seeds-and-downing.md. */
export const DOWNING_STRATEGIES = [
  /** Keeps the side with more voting members, or in a tie the lowest address. */
  'KeepMajority',
  /** Keeps the side with at least `quorumSize` voting members. */
  'StaticQuorum',
  /** Keeps the oldest member's side, unless that member is alone (`downIfAlone`). */
  'KeepOldest',
  /** Stops every node, for a process supervisor to restart. */
  'DownAll',
  /** Keeps the side that acquires a lease. The smaller side tries later. */
  'LeaseMajority',
  /** Leaves downing to an operator. */
  'Manual',
] as const
/** The rule that chooses which side of a partition survives. See docs/runtime/seeds-and-downing.md. */
export type DowningStrategy = (typeof DOWNING_STRATEGIES)[number]

/** How the cluster chooses which members to down in a partition. Must match on all nodes. */
export interface DowningSettings {
  /** The rule that chooses the surviving side. Default `KeepMajority`. */
  readonly strategy?: DowningStrategy | undefined
  /** Only members with this role vote or count as oldest. Default: all. If none has it, all are downed. */
  readonly role?: string | undefined
  /** The votes that a side needs; required with `StaticQuorum`. Use more than half of the largest cluster size. */
  readonly quorumSize?: number | undefined
  /** With `KeepOldest`, downs the oldest member if it is alone against two or more. Default true. */
  readonly downIfAlone?: boolean | undefined
  /** How long nothing must have changed before a decision, in milliseconds. Default: `stableAfterMs` of the cluster. */
  readonly stableAfterMs?: number | undefined
  /**
   * If reachability keeps changing for this many milliseconds beyond `stableAfterMs`, all members are downed. Default
   * three quarters of `stableAfterMs`, at least 4 s; 0 disables it.
   */
  readonly downAllWhenUnstableMs?: number | undefined
  /** Returns the cluster's lease for the node `owner`. Required with `LeaseMajority`. */
  readonly lease?: ((owner: UniqueAddress) => Lease) | undefined
  /** The timeout of a lease request, in milliseconds. Default 5,000. */
  readonly leaseTimeoutMs?: number | undefined
  /** How long the smaller side delays its lease request, in milliseconds. Default 2,000. */
  readonly leaseMinorityDelayMs?: number | undefined
  /** How long the lease is kept after the downed members are removed, in milliseconds. Default 40,000. */
  readonly leaseReleaseAfterMs?: number | undefined
}

/** `DowningSettings`, complete and checked. */
export interface DowningRules {
  readonly strategy: DowningStrategy
  readonly role: string | undefined
  readonly quorumSize: number
  readonly downIfAlone: boolean
  readonly stableAfterMs: number
  /** 0 disables this rule. */
  readonly downAllWhenUnstableMs: number
  readonly lease: ((owner: UniqueAddress) => Lease) | undefined
  readonly leaseTimeoutMs: number
  readonly leaseMinorityDelayMs: number
  readonly leaseReleaseAfterMs: number
}

/** Fills in defaults and validates. Throws INVALID_SETTING. */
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
  // The keys of `rules` are the valid setting names.
  checkKnownOptions(settings, rules, ClusterError)
  checkRules(rules)
  return rules
}

function checkRules(rules: DowningRules): void {
  const { strategy, quorumSize } = rules
  if (!DOWNING_STRATEGIES.includes(strategy)) {
    throwInvalidSetting(
      `downing.strategy must be one of ${DOWNING_STRATEGIES.join(', ')}, got ${JSON.stringify(strategy)}`,
    )
  }
  if (rules.role === '')
    throwInvalidSetting('downing.role must not be empty; leave it out if all members vote')
  if (strategy === 'StaticQuorum' && !(Number.isSafeInteger(quorumSize) && quorumSize >= 1)) {
    throwInvalidSetting(
      `downing.quorumSize must be a whole number >= 1 with StaticQuorum, got ${quorumSize}; ` +
        'more than half of the nodes that there will ever be',
    )
  }
  if (strategy === 'LeaseMajority' && rules.lease === undefined) {
    throwInvalidSetting('downing.lease is required with LeaseMajority')
  }
  for (const name of ['stableAfterMs', 'leaseTimeoutMs'] as const) {
    if (!(rules[name] > 0)) throwInvalidSetting(`downing.${name} must be > 0, got ${rules[name]}`)
  }
  for (const name of [
    'downAllWhenUnstableMs',
    'leaseMinorityDelayMs',
    'leaseReleaseAfterMs',
  ] as const) {
    if (!(rules[name] >= 0)) throwInvalidSetting(`downing.${name} must be >= 0, got ${rules[name]}`)
  }
}

function throwInvalidSetting(message: string): never {
  throw clusterError('INVALID_SETTING', message)
}

/** Summarizes the downing rules that a joining node must share with the cluster. */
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
 * Returns the delay between a downed member's removal and failover, in which an unreachable member stops itself. It is
 * 0 with `Manual`, where the operator must ensure the stop.
 */
export function removalMarginMs({ strategy, stableAfterMs }: DowningRules): number {
  return strategy === 'Manual' ? 0 : stableAfterMs
}

const UNSTABLE_MS_MIN = 4_000
const UNSTABLE_FACTOR = 0.75
const LEASE_TIMEOUT_MS = 5_000
const LEASE_MINORITY_DELAY_MS = 2_000
const LEASE_RELEASE_AFTER_MS = 40_000
