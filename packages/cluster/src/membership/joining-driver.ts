import type { Logger } from '@troupe/actor'
import type { UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import { type ClusterSettings, joinConfigOf } from '../settings.ts'
import { describeDifferences } from './join-config.ts'
import { Joining, type JoiningEffect } from './joining.ts'
import type { MemberStatus } from './member.ts'
import { membershipProtocol, type MembershipMessage } from './messages.ts'
import { SeedWatch } from './seed-watch.ts'

/** What joining needs of the actor it lives in. */
export interface JoiningHost {
  readonly log: Logger
  now(): number
  /** Of this node; undefined while it is no member. */
  status(): MemberStatus | undefined
  /** Whether there is a member at this address. */
  hasMember(address: string): boolean
  startCluster(): void
  /** There is no cluster for this node. */
  refused(reason: string): void
}

type Answer = MembershipMessage & { readonly type: 'InitJoinAck' | 'InitJoinNack' }

/** Asks others to let this node in, until it is Up; and then, now and again, whether there is a second cluster. */
export class JoiningDriver {
  readonly #remoting: Remoting
  readonly #settings: ClusterSettings
  readonly #host: JoiningHost
  #joining: Joining
  readonly #seedWatch: SeedWatch
  #welcomedAt = 0
  #seeds: readonly string[]
  /** When to say next that nobody has let us in. */
  #warnAt = Infinity
  #appVersion: string | undefined

  constructor(remoting: Remoting, settings: ClusterSettings, host: JoiningHost) {
    const { address } = remoting.self
    this.#remoting = remoting
    this.#settings = settings
    this.#host = host
    this.#seeds = settings.seeds
    this.#seedWatch = new SeedWatch(settings.seeds)
    this.#joining = new Joining(address, settings.seeds, seedPatienceMs(settings))
  }

  start(appVersion: string): void {
    this.#appVersion = appVersion
    this.#warnAt = this.#host.now() + WARN_EVERY_MS
    if (this.#settings.arbiter === undefined) this.#perform(this.#joining.start())
  }

  /** The arbiter has named the current members. */
  joinThrough(seeds: readonly string[]): void {
    this.#seeds = seeds
    this.#joining = new Joining(this.#remoting.self.address, seeds, Infinity)
    this.#perform(this.#joining.start())
  }

  /** The arbiter has made this node the founder. */
  formCluster(): void {
    this.#seeds = []
    this.#joining.welcomed()
    if (this.#host.status() === undefined) this.#startCluster([])
  }

  /** To be called until it says Done. A Welcome is not enough: who let us in may have gone before it told anybody. */
  tick(): 'Done' | 'NotYet' {
    if (this.#appVersion === undefined) return 'NotYet'
    const now = this.#host.now()
    const status = this.#host.status()
    if (status !== undefined && status !== 'Joining' && status !== 'WeaklyUp') return 'Done'
    if (this.#settings.arbiter !== undefined && this.#seeds.length === 0) return 'NotYet'
    if (status === undefined && now >= this.#warnAt) this.#warn(now)
    if (status === undefined || !this.#joining.isDone) this.#perform(this.#joining.tick(now))
    else if (now - this.#welcomedAt > this.#settings.seedTimeoutMs) {
      this.#welcomedAt = now
      this.#perform(this.#joining.again())
    }
    return 'NotYet'
  }

  /** What is known of the seeds is why: another secret, a port where nobody listens, the one that starts a cluster lost. */
  #warn(now: number): void {
    this.#warnAt = now + WARN_EVERY_MS
    const { self } = this.#remoting
    const [founder] = this.#seeds
    const others = this.#seeds.filter((seed) => seed !== self.address)
    const seeds = others.map((seed) => [seed, this.#remoting.failureOf(seed) ?? 'reached'])
    this.#host.log.warn({ node: self.address, founder, seeds: Object.fromEntries(seeds) }, NOT_IN)
  }

  /** To be called now and again once this node is Up. */
  watchSeeds(): void {
    const { absent, strangers } = this.#seedWatch.check((address) => this.#host.hasMember(address))
    this.#ask(absent)
    if (strangers.length > 0) this.#host.log.error({ seeds: strangers }, TWO_CLUSTERS)
  }

  answered(from: UniqueAddress, answer: Answer): void {
    if (answer.type === 'InitJoinAck') this.#seedWatch.acked(from.address)
    const now = this.#host.now()
    if (answer.type === 'InitJoinNack') this.#perform(this.#joining.nacked(from, now))
    else if (answer.differing.length === 0) this.#perform(this.#joining.acked(from, now))
    else this.#differs(from, describeDifferences(answer.differing))
  }

  welcomed(): void {
    this.#joining.welcomed()
    this.#welcomedAt = this.#host.now()
  }

  /** We would do something else than the others in the same situation. */
  #differs(from: UniqueAddress, differences: string): void {
    if (this.#host.status() !== undefined) return
    this.#host.log.error(
      { from: from.address, differences },
      'join refused because settings differ from the cluster; shutting down. Align the listed settings and restart',
    )
    this.#host.refused(`settings differ from those of the cluster: ${differences}`)
  }

  /** Another node, at `owner`, has our uid. Who is Up has it by right. */
  uidTaken(from: UniqueAddress, owner: string): void {
    const status = this.#host.status()
    if (status !== undefined && status !== 'Joining' && status !== 'WeaklyUp') return
    const { uid } = this.#remoting.self
    this.#host.log.error(
      { from: from.address, uid, owner },
      'join refused because another node has the same uid; shutting down. Restart this process',
    )
    this.#host.refused(
      `its uid is that of ${owner}; was this process or machine copied while it ran? Restart it`,
    )
  }

  #perform(effects: readonly JoiningEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'AskSeeds':
          this.#ask(effect.addresses)
          break
        case 'Join': {
          const { roles } = this.#settings
          const appVersion = this.#appVersion ?? ''
          this.#remoting.post(effect.to, membershipProtocol, { type: 'Join', roles, appVersion })
          break
        }
        case 'StartCluster':
          this.#startCluster(effect.silent)
          break
        default:
          effect satisfies never
      }
    }
  }

  #ask(addresses: readonly string[]): void {
    const question = { type: 'InitJoin', config: joinConfigOf(this.#settings) } as const
    for (const address of addresses) this.#remoting.post({ address }, membershipProtocol, question)
  }

  #startCluster(silent: readonly string[]): void {
    const { log } = this.#host
    const { address } = this.#remoting.self
    if (silent.length === 0) log.info({ node: address }, 'starting a new cluster')
    else
      log.warn(
        { node: address, silent },
        'starting a new cluster although some seeds are not responding. Check that they are not in another cluster',
      )
    this.#host.startCluster()
  }
}

const NOT_IN = 'node has not joined a cluster yet; retrying. Check seeds and connectivity'
const WARN_EVERY_MS = 10_000
const TWO_CLUSTERS =
  'split brain: some seeds belong to a different cluster. Restart the nodes of one cluster so that they join the other'

/** A minority that lost its majority is gone by then: it was noticed, found stable, and downed. */
function seedPatienceMs(settings: ClusterSettings): number {
  const { acceptablePauseMs, heartbeatIntervalMs, leaderIntervalMs, stableAfterMs } = settings
  const downedAfterMs =
    acceptablePauseMs + 2 * heartbeatIntervalMs + stableAfterMs + leaderIntervalMs
  return Math.max(settings.seedTimeoutMs, downedAfterMs)
}
