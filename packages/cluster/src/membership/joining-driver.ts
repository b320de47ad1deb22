import { SharedStore } from '../arbiter/shared-store.ts'
import { sameNode, type UniqueAddress } from '../node-address.ts'
import { outdatedPeerReason } from '../security/handshake.ts'
import { type ClusterSettings, joinConfigOf } from '../settings.ts'
import type { MembershipEnvironment } from './environment.ts'
import { membersAt } from './gossip.ts'
import { describeDifferences } from './join-config.ts'
import { STORE_IDENTITY } from './join-gate.ts'
import { Joining, type JoiningEffect } from './joining.ts'
import { compareAge, type MemberStatus } from './member.ts'
import { membershipProtocol, type MembershipMessage } from './messages.ts'
import { SecondClusterDetector } from './second-cluster-detector.ts'

type InitJoinReply = MembershipMessage & { readonly type: 'InitJoinAck' | 'InitJoinNack' }

/** Runs the join process until this node is Up, then periodically checks the seeds for a second cluster. */
export class JoiningDriver {
  readonly #env: MembershipEnvironment
  #joining: Joining
  readonly #secondClusterDetector: SecondClusterDetector
  #welcomedAt = 0
  #seeds: readonly string[]
  /** When to warn next that this node has not joined. */
  #nextWarningAt = Infinity
  #appVersion: string | undefined

  constructor(env: MembershipEnvironment) {
    const { self, settings } = env
    this.#env = env
    this.#seeds = settings.seeds
    this.#secondClusterDetector = new SecondClusterDetector(settings.seeds)
    this.#joining = new Joining(self.address, settings.seeds, silentSeedWaitMs(settings))
  }

  /** Undefined while this node is not a member. */
  get #status(): MemberStatus | undefined {
    return this.#env.membership.selfMember?.status
  }

  start(appVersion: string): void {
    this.#appVersion = appVersion
    this.#nextWarningAt = this.#env.now() + WARN_EVERY_MS
    if (this.#env.settings.arbiter === undefined) this.#perform(this.#joining.start())
  }

  /** Joins through the members that the arbiter has listed. */
  joinThrough(seeds: readonly string[]): void {
    this.#seeds = seeds
    this.#joining = new Joining(this.#env.self.address, seeds, Infinity)
    this.#perform(this.#joining.start())
  }

  /** Forms the cluster, after the arbiter has made this node the founder. */
  formCluster(): void {
    this.#seeds = []
    this.#joining.onWelcome()
    if (this.#status === undefined) this.#startCluster([])
  }

  /**
   * Retries the join, and returns `Done` once the node is Up. A Welcome is not enough, because its sender may crash
   * before gossiping the admission.
   */
  tick(): 'Done' | 'NotYet' {
    if (this.#appVersion === undefined) return 'NotYet'
    const now = this.#env.now()
    const status = this.#status
    if (status !== undefined && status !== 'Joining' && status !== 'WeaklyUp') return 'Done'
    if (this.#env.settings.arbiter !== undefined && this.#seeds.length === 0) return 'NotYet'
    if (this.#stopIfOutdated(this.#seeds)) return 'NotYet'
    if (status === undefined && now >= this.#nextWarningAt) this.#warnNotJoined(now)
    if (status === undefined || !this.#joining.isDone) this.#perform(this.#joining.tick(now))
    else if (now - this.#welcomedAt > this.#env.settings.seedTimeoutMs) {
      this.#welcomedAt = now
      this.#perform(this.#joining.restart())
    }
    return 'NotYet'
  }

  /**
   * Shuts this node down if it has joined a cluster with an outdated member. It can be Up before it first dials that
   * member.
   */
  checkOlderMembers(): void {
    const members = [...this.#env.membership.gossip.members.values()]
    const self = members.find(({ node }) => sameNode(node, this.#env.self))
    if (self === undefined) return
    const older = members.filter((member) => compareAge(member, self) < 0)
    this.#stopIfOutdated(older.map(({ node }) => node.address))
  }

  /**
   * Shuts this node down, and returns true, if one of the peers lacks a required feature. This node would take the peer
   * for silent, and so form a second cluster beside it, or have it downed.
   */
  #stopIfOutdated(addresses: readonly string[]): boolean {
    const peer = addresses.find((address) => this.#env.remoting.isOutdated(address))
    if (peer === undefined) return false
    if (this.#env.node.isShutDown) return true
    const reason = outdatedPeerReason(peer)
    this.#env.log.error(
      { peer, reason },
      'cannot join because a seed or member runs a release before 0.12; shutting down. Upgrade that node to 0.12.0 first',
    )
    this.#env.node.shutDown(reason)
    return true
  }

  /** Logs each seed's link status, which shows causes such as a wrong secret, a closed port or a missing first seed. */
  #warnNotJoined(now: number): void {
    this.#nextWarningAt = now + WARN_EVERY_MS
    const { self } = this.#env
    const [founder] = this.#seeds
    const others = this.#seeds.filter((seed) => seed !== self.address)
    const seeds = others.map((seed) => [seed, this.#env.remoting.failureOf(seed) ?? 'reached'])
    this.#env.log.warn({ node: self.address, founder, seeds: Object.fromEntries(seeds) }, NOT_IN)
  }

  /** Checks whether any seed belongs to another cluster. Call it periodically once Up. */
  checkForSecondCluster(): void {
    const { absent, strangers } = this.#secondClusterDetector.check(
      (address) => membersAt(this.#env.membership.gossip, address).length > 0,
    )
    this.#sendInitJoin(absent)
    if (strangers.length > 0) this.#env.log.error({ seeds: strangers }, TWO_CLUSTERS)
  }

  onInitJoinReply(from: UniqueAddress, reply: InitJoinReply): void {
    if (reply.type === 'InitJoinAck') this.#secondClusterDetector.onInitJoinAck(from.address)
    const now = this.#env.now()
    if (reply.type === 'InitJoinNack') this.#perform(this.#joining.onInitJoinNack(from, now))
    else if (reply.differing.length === 0) this.#perform(this.#joining.onInitJoinAck(from, now))
    else this.#onConfigMismatch(from, describeDifferences(reply.differing))
  }

  onWelcome(): void {
    this.#joining.onWelcome()
    this.#welcomedAt = this.#env.now()
  }

  /** Shuts down a joining node whose settings would make it act differently from the members. */
  #onConfigMismatch(from: UniqueAddress, differences: string): void {
    if (this.#status !== undefined) return
    this.#env.log.error(
      { from: from.address, differences },
      'join refused because settings differ from the cluster; shutting down. Align the listed settings and restart',
    )
    this.#env.node.shutDown(`settings differ from those of the cluster: ${differences}`)
  }

  /** Shuts this node down because the node at `owner` has the same uid, unless this node is already Up. */
  onUidTaken(from: UniqueAddress, owner: string): void {
    const status = this.#status
    if (status !== undefined && status !== 'Joining' && status !== 'WeaklyUp') return
    const { uid } = this.#env.self
    this.#env.log.error(
      { from: from.address, uid, owner },
      'join refused because another node has the same uid; shutting down. Restart this process',
    )
    this.#env.node.shutDown(
      `its uid is that of ${owner}; was this process or machine copied while it ran? Restart it`,
    )
  }

  #perform(effects: readonly JoiningEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'AskSeeds':
          this.#sendInitJoin(effect.addresses)
          break
        case 'Join': {
          const { roles } = this.#env.settings
          const appVersion = this.#appVersion ?? ''
          this.#env.remoting.post(effect.to, membershipProtocol, {
            type: 'Join',
            roles,
            appVersion,
          })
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

  #sendInitJoin(addresses: readonly string[]): void {
    const config = new Map(joinConfigOf(this.#env.settings))
    const { proof } = SharedStore.get(this.#env.remoting.system)
    if (proof !== undefined) config.set(STORE_IDENTITY, proof.identity)
    const request = { type: 'InitJoin', config } as const
    for (const address of addresses)
      this.#env.remoting.post({ address }, membershipProtocol, request)
  }

  #startCluster(silent: readonly string[]): void {
    const { log, membership } = this.#env
    const { address } = this.#env.self
    if (silent.length === 0) log.info({ node: address }, 'starting a new cluster')
    else
      log.warn(
        { node: address, silent },
        'starting a new cluster although some seeds are not responding. Check that they are not in another cluster',
      )
    this.#env.perform(membership.startCluster(this.#env.wallMs()))
  }
}

const NOT_IN = 'node has not joined a cluster yet; retrying. Check seeds and connectivity'
const WARN_EVERY_MS = 10_000
const TWO_CLUSTERS =
  'split brain: some seeds belong to a different cluster. Restart the nodes of one cluster so that they join the other'

/** Returns how long to wait for silent seeds: long enough for a minority partition to down itself. */
function silentSeedWaitMs(settings: ClusterSettings): number {
  const { acceptablePauseMs, heartbeatIntervalMs, leaderIntervalMs, stableAfterMs } = settings
  const downedAfterMs =
    acceptablePauseMs + 2 * heartbeatIntervalMs + stableAfterMs + leaderIntervalMs
  return Math.max(settings.seedTimeoutMs, downedAfterMs)
}
