import type { Random } from '@troupe/actor'
import { decode, encode } from '@troupe/crdt/wire'
import { Downing } from '../../packages/cluster/src/downing/downing.ts'
import { downingRules } from '../../packages/cluster/src/downing/settings.ts'
import { Heartbeats } from '../../packages/cluster/src/failure-detection/heartbeats.ts'
import { membersOf, unreachableOf } from '../../packages/cluster/src/membership/gossip.ts'
import {
  Membership,
  type MembershipEffect,
} from '../../packages/cluster/src/membership/membership.ts'
import {
  type MembershipMessage,
  membershipProtocol,
} from '../../packages/cluster/src/membership/messages.ts'
import type { UniqueAddress } from '../../packages/cluster/src/node-address.ts'
import { KeyedRandom } from '../../packages/testkit/src/keyed-random.ts'

/** What a crowd is made of. */
export interface CrowdOptions {
  readonly seed: number
  /** Pass messages of membership through their codec, as links do. Default: hand over the objects. */
  readonly isCoded?: boolean
  /** Have a resolver on each node, which downs the smaller part after 20 s. Default: false. */
  readonly isDowning?: boolean
}

/**
 * The membership of very many nodes, without actors and links around it: the machines that the nodes
 * run, in virtual time, with the intervals of the default settings and delays of 1 to 4 ms. Where
 * `TestCluster` is for how a cluster behaves, this is for how large it may get.
 */
export class Crowd {
  readonly nodes: CrowdNode[] = []
  readonly random: Random
  readonly options: CrowdOptions
  /** Virtual milliseconds. */
  now = 0
  /** Messages of membership that were sent, by type, and bytes if they are coded. */
  readonly sent = new Map<string, number>()
  bytes = 0
  /** What happens when: one list for each millisecond. */
  readonly #agenda = new Map<number, (() => void)[]>()
  readonly #byAddress = new Map<string, CrowdNode>()

  constructor(options: CrowdOptions) {
    this.options = options
    this.random = new KeyedRandom(options.seed)
  }

  /** Starts `count` nodes, which join through the first three; the very first founds the cluster. */
  start(count: number): readonly CrowdNode[] {
    const started: CrowdNode[] = []
    for (let i = 0; i < count; i++) {
      const number = this.nodes.length
      const address = `10.0.${number >>> 8}.${number & 255}:2551`
      const node = new CrowdNode(this, { address, uid: `${this.random.id()}` })
      this.nodes.push(node)
      this.#byAddress.set(address, node)
      started.push(node)
      this.after(this.random.below(INTERVAL_MS), () => node.start(number === 0))
    }
    return started
  }

  after(ms: number, happen: () => void): void {
    const at = this.now + Math.max(1, Math.round(ms))
    const agenda = this.#agenda.get(at)
    if (agenda === undefined) this.#agenda.set(at, [happen])
    else agenda.push(happen)
  }

  /** Lets virtual time pass. */
  advance(ms: number): void {
    const until = this.now + ms
    while (this.now < until) {
      this.now++
      const agenda = this.#agenda.get(this.now)
      if (agenda === undefined) continue
      this.#agenda.delete(this.now)
      for (const happen of agenda) happen()
    }
  }

  /** Lets time pass until `condition()` holds, at most `ms`: how long it took, or undefined. */
  until(condition: () => boolean, ms: number): number | undefined {
    const start = this.now
    while (this.now - start < ms) {
      if (condition()) return this.now - start
      this.advance(INTERVAL_MS / 4)
    }
    return condition() ? this.now - start : undefined
  }

  /** Those that run, or are about to. */
  get alive(): readonly CrowdNode[] {
    return this.nodes.filter(({ isDead }) => !isDead)
  }

  /** Whether all that are alive see all that are alive Up, and nobody else. */
  isConverged(): boolean {
    const { alive } = this
    return alive.every(({ membership }) => {
      const members = membersOf(membership.gossip)
      return members.length === alive.length && members.every(({ status }) => status === 'Up')
    })
  }

  /** A link brings `message` to `to`, unless nobody is there. */
  carry(from: CrowdNode, to: UniqueAddress, message: MembershipMessage): void {
    this.sent.set(message.type, (this.sent.get(message.type) ?? 0) + 1)
    if (!this.options.isCoded) {
      this.after(this.#delay(), () => this.at(to)?.receive(from.self, message))
      return
    }
    const frame = encode(codec, message)
    this.bytes += frame.length
    this.after(this.#delay(), () => {
      const node = this.at(to)
      if (node?.isRunning === true) node.receive(from.self, decode(codec, frame))
    })
  }

  /** Heartbeats there and back: one event for all, for they are answered at once. */
  beat(from: CrowdNode, to: readonly UniqueAddress[]): void {
    this.after(2 * this.#delay(), () => {
      for (const node of to) if (this.at(node)?.isRunning === true) from.answered(node)
    })
  }

  at(node: UniqueAddress): CrowdNode | undefined {
    return this.#byAddress.get(node.address)
  }

  #delay(): number {
    return 1 + 3 * this.random.next()
  }
}

/** One process of a crowd: drives the machines like the actor of the cluster does. */
export class CrowdNode {
  readonly self: UniqueAddress
  readonly membership: Membership
  readonly #crowd: Crowd
  readonly #heartbeats: Heartbeats
  readonly #downing: Downing | undefined
  isRunning = false
  isDead = false
  #isRingStale = false
  #isHasty = false
  /** When the next round of gossip is due; a hastier one replaces it. */
  #gossipAt = 0

  constructor(crowd: Crowd, self: UniqueAddress) {
    this.self = self
    this.#crowd = crowd
    this.membership = new Membership(self, {
      roles: ['crowd'],
      appVersion: '1.0.0',
      tombstoneMs: 86_400_000,
      minMembers: 1,
      minMembersByRole: {},
      weaklyUpTicks: 7,
      joinConfig: new Map(),
    })
    this.#heartbeats = new Heartbeats(self, {
      phiThreshold: 8,
      acceptablePauseMs: 4_000,
      heartbeatIntervalMs: INTERVAL_MS,
      monitoredBy: 9,
    })
    if (crowd.options.isDowning === true)
      this.#downing = new Downing(self, downingRules({}, STABLE_AFTER_MS))
  }

  start(isFounder: boolean): void {
    this.isRunning = true
    if (isFounder) this.#perform(this.membership.startCluster(this.#crowd.now))
    else this.#join()
    this.#gossipLater()
    this.#everySecond(() => {
      this.#lead()
      this.#beat()
    })
  }

  /** The process ends without a word. */
  kill(): void {
    this.isDead = true
    this.isRunning = false
  }

  receive(from: UniqueAddress, message: MembershipMessage): void {
    if (!this.isRunning) return
    this.#perform(this.membership.receive(from, message))
    this.#perform(this.membership.leadIfConverged(this.#crowd.now))
  }

  answered(by: UniqueAddress): void {
    if (this.isRunning) this.#heartbeats.onHeartbeatReply(by, this.#crowd.now)
  }

  #join(): void {
    const { nodes, random } = this.#crowd
    if (!this.isRunning || this.membership.isMember) return
    const seed = nodes[random.below(Math.min(SEEDS, nodes.length))]
    if (seed !== undefined && seed !== this && seed.membership.isMember) {
      this.#crowd.carry(this, seed.self, { type: 'Join', roles: ['crowd'], appVersion: '1.0.0' })
    }
    this.#crowd.after(INTERVAL_MS, () => this.#join())
  }

  #everySecond(tick: () => void): void {
    const again = (): void => {
      if (!this.isRunning) return
      tick()
      this.#crowd.after(INTERVAL_MS, again)
    }
    again()
  }

  #gossipLater(): void {
    this.#isHasty = this.membership.needsFastGossip
    const delayMs = Math.round(INTERVAL_MS / (this.#isHasty ? HASTE : 1))
    this.#gossipAt = this.#crowd.now + delayMs
    this.#crowd.after(delayMs, this.#gossip)
  }

  readonly #gossip = (): void => {
    if (!this.isRunning || this.#crowd.now !== this.#gossipAt) return
    this.#perform(this.membership.gossipTick(this.#crowd.random.next()))
    this.#gossipLater()
  }

  #lead(): void {
    const { now } = this.#crowd
    this.#perform(this.membership.leaderTick(now))
    if (this.#downing === undefined || !this.membership.isMember) return
    const { gossip, confirmedExits } = this.membership
    const report = this.#downing.tick(gossip, now, confirmedExits)
    if (report !== undefined) this.#perform(this.membership.downAll(report.nodes))
  }

  #beat(): void {
    const { now } = this.#crowd
    if (this.#isRingStale) {
      this.#isRingStale = false
      const { gossip } = this.membership
      const nodes = membersOf(gossip).map(({ node }) => node)
      this.#heartbeats.onMembersChanged(nodes, unreachableOf(gossip, this.self), now)
    }
    const { to } = this.#heartbeats.tick(now)
    this.#crowd.beat(this, to)
    this.#perform(
      this.membership.observeReachabilities(this.#heartbeats.takeReachabilityChanges(now)),
    )
  }

  #perform(effects: readonly MembershipEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'Send') this.#crowd.carry(this, effect.to, effect.message)
      else if (effect.type === 'ShutDown') this.kill()
      else {
        const { before, after } = effect
        if (before.members !== after.members || before.reachability !== after.reachability)
          this.#isRingStale = true
        this.#downing?.onGossip(after, this.#crowd.now)
        if (this.membership.needsFastGossip && !this.#isHasty) this.#gossipLater()
      }
    }
  }
}

const codec = membershipProtocol.codec({ write: () => {}, read: () => undefined })

const INTERVAL_MS = 1_000
const HASTE = 3
const SEEDS = 3
const STABLE_AFTER_MS = 20_000
