import type { ActorRef, ActorSystem, TimerTask } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { livenessMs, timerTask } from '@troupe/actor/spi'
import { boolean, record } from '@troupe/crdt/wire'
import type { Protocol } from '../links/protocol.ts'
import type { LocalNode } from '../local-node.ts'
import { parseAddress, type UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import { isLoopback } from '../settings.ts'
import { type ArbiterEffect, Arbitration, ROUND_MS } from './arbitration.ts'
import { type Arbiter, decodeRoster, encodeRoster, type Roster, withoutNodes } from './roster.ts'
import { SharedStore } from './shared-store.ts'

/** Connects `Arbitration` to timers, the store and the network. One round runs at a time. */
export class ArbiterDriver {
  readonly machine: Arbitration
  readonly #system: ActorSystem
  readonly #remoting: Remoting
  readonly #store: Arbiter
  readonly #sharedStore: SharedStore
  readonly #node: LocalNode
  readonly #leaseMs: number
  readonly #timer: TimerTask = timerTask(() => this.#tick(), 'Postpone')
  #membership: ActorRef<ArbiterEffect> | undefined
  #runningRound: Promise<void> | undefined
  #phase: 'New' | 'Active' | 'Stopped' = 'New'
  #hasWritten = false
  #storeFailure: string | undefined
  #hasLeaseExpired = false
  /** Consecutive ticks at which the node was cut off. */
  #cutOffTicks = 0
  #ticks = 0
  /** The times of the latest ticks, oldest first. */
  #recentTickTimes: readonly number[] = []

  constructor(remoting: Remoting, store: Arbiter, leaseMs: number, node: LocalNode) {
    this.machine = new Arbitration(remoting.self, leaseMs, store)
    this.#system = remoting.system
    this.#remoting = remoting
    this.#store = store
    this.#leaseMs = leaseMs
    this.#sharedStore = SharedStore.get(remoting.system)
    this.#node = node
    node.arbitration = this.machine
    remoting.register(arbiterHeartbeatProtocol, (from, { hasStore, wantsReply }) => {
      const isFirst = this.machine.onHeartbeat(from, hasStore, this.#now())
      if (wantsReply) this.#sendHeartbeat(from, false)
      if (isFirst) this.startRoundIfJoining()
    })
  }

  /** Why this node has not joined yet. */
  get joinProblem(): string {
    if (this.#storeFailure !== undefined) return `the store is unavailable: ${this.#storeFailure}`
    const [peer] = this.machine.silentLivePeers(this.#now())
    if (peer === undefined) return 'it is waiting for the other nodes that use the store'
    const failure =
      this.#remoting.failureOf(peer.address) ?? `it cannot reach ${this.#remoting.self.address}`
    if (this.#remoting.isOutdated(peer.address))
      return `another node uses the same store; ${failure}`
    const isLocal = [peer, this.#remoting.self].some(({ address }) =>
      isLoopback(parseAddress(address).host),
    )
    const advice = isLocal
      ? '. Without a secret, a node listens only on loopback: to link containers or machines, set a secret (TROUPE_SECRET) and stop the nodes that have none'
      : ''
    return `the node at ${peer.address} uses the same store, but the link to it fails (${failure}); check that both have the same secret and TLS settings, and reach each other's advertised address${advice}`
  }

  /** `membership` receives the effects of each round. */
  start(membership: ActorRef<ArbiterEffect>): void {
    if (this.#phase !== 'New') return
    this.#membership = membership
    this.#phase = 'Active'
    this.#tick()
  }

  /** Starts a round ahead of the timer while this node is joining. */
  startRoundIfJoining(): void {
    if (this.machine.ownEntry?.isMember !== true) this.#startRound()
  }

  /** Resolves after a round that started after this call, whether it succeeded or not. */
  async awaitFreshRound(): Promise<void> {
    await this.#runningRound
    this.#startRound()
    await this.#runningRound
  }

  /**
   * Removes this node's roster entry, so that no peer waits for its lease. The node must already be fenced permanently.
   */
  async releaseLease(): Promise<void> {
    this.#phase = 'Stopped'
    this.#system.platform.timers.cancel(this.#timer)
    if (this.#sharedStore.stopReason !== undefined) return
    const { uid } = this.#remoting.self
    const remove = async (): Promise<void> => {
      await this.#runningRound
      for (let attempt = 0; this.#hasWritten && attempt < ATTEMPTS_MAX; attempt++) {
        const read = decodeRoster(await this.#store.read())
        if (this.machine.describeRollback(read) !== undefined) return
        const next = withoutNodes(read, (entry) => entry.uid === uid)
        if (next.nodes.length === read.nodes.length) return
        if (await this.#store.swap(read.version, encodeRoster(next))) return
      }
    }
    await this.#withTimeout(remove()).catch((error: unknown) =>
      this.#system.log.warn(
        { reason: reasonOf(error) },
        'node lease not released; other nodes will wait for it to expire',
      ),
    )
  }

  #tick(): void {
    const { ownEntry, leaseUntil } = this.machine
    const { log, platform } = this.#system
    platform.timers.start(this.#timer, ROUND_MS)
    this.#recentTickTimes = [...this.#recentTickTimes.slice(-3), this.#now()]
    for (const { address } of this.machine.peersToRedial(this.#now()))
      this.#remoting.redial(address, this.#leaseMs)
    this.#sendHeartbeats()
    this.#reportCutOff()
    if (ownEntry === undefined && ++this.#ticks % WARN_EVERY_TICKS === 0)
      log.warn({ reason: this.joinProblem }, 'node cannot register in the store yet; retrying')
    if (ownEntry?.isMember && this.#now() >= leaseUntil && !this.#hasLeaseExpired) {
      this.#hasLeaseExpired = true
      const lateMs = this.#tickDelayMs
      if (lateMs >= LATE_MS)
        log.warn(
          { lateMs, reason: this.#storeFailure ?? 'the process was paused or the store is slow' },
          "node lease expired; entities and singletons wait until it is renewed. The node's own timers are late: check its CPU limit, and code that blocks the event loop",
        )
      else
        log.warn(
          { reason: this.#storeFailure ?? 'the process was paused or the store is slow' },
          'node lease expired; entities and singletons wait until it is renewed. Check the store',
        )
    }
    this.#startRound()
  }

  /**
   * Logs when the node becomes cut off or recovers. It waits for a second tick, because the first after a process pause
   * always looks cut off.
   */
  #reportCutOff(): void {
    const { log } = this.#system
    if (!this.#node.isCutOff) {
      if (this.#cutOffTicks > 1)
        log.info({}, 'node is no longer cut off; majority writes and reads resume')
      this.#cutOffTicks = 0
    } else if (++this.#cutOffTicks === 2) {
      const [lateMs, reason] = [
        this.#tickDelayMs,
        this.#storeFailure ?? 'the store does not reply or commit',
      ]
      if (lateMs >= LATE_MS)
        log.warn(
          { lateMs, reason },
          'node is cut off from a member and the store, and may have been evicted; majority writes and reads wait. Its own timers are late: check its CPU limit, and code that blocks the event loop',
        )
      else
        log.warn(
          { reason },
          'node is cut off from a member and the store, and may have been evicted; majority writes and reads wait. Check its network',
        )
    }
  }

  /** The total delay of the latest ticks. */
  get #tickDelayMs(): number {
    const [first = 0, ...later] = this.#recentTickTimes
    return Math.round((later.at(-1) ?? first) - first - later.length * ROUND_MS)
  }

  #sendHeartbeats(): void {
    for (const peer of this.machine.peers)
      this.#sendHeartbeat(peer, this.machine.ownEntry === undefined)
  }

  #sendHeartbeat({ address, uid }: UniqueAddress, wantsReply: boolean): void {
    if (address === this.#remoting.self.address) return
    const hasStore = this.machine.canReachStore(this.#now())
    this.#remoting.post({ address, uid }, arbiterHeartbeatProtocol, { hasStore, wantsReply })
  }

  #startRound(): void {
    if (this.#phase !== 'Active') return
    this.#runningRound ??= this.#runRound()
      .catch((error: unknown) => void (this.#storeFailure = reasonOf(error)))
      .finally(() => (this.#runningRound = undefined))
  }

  async #runRound(): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const round = { startedAt: this.#now(), members: this.#node.state.members }
      const read = decodeRoster(await this.#withTimeout(this.#store.read()))
      if (this.#phase !== 'Active') return
      const evidence = this.machine.describeRollback(read)
      if (evidence !== undefined) this.#sharedStore.onRollback(evidence)
      if (this.#sharedStore.stopReason !== undefined) return
      const next = this.machine.proposeRoster(read, round, this.#now())
      const isStored = next === read || (await this.#writeRoster(read, next))
      if (this.#phase !== 'Active') return
      if (isStored)
        return this.#onRoundCompleted(
          this.machine.onRoundCompleted(next, next !== read, round, this.#now()),
        )
    }
  }

  async #writeRoster(read: Roster, next: Roster): Promise<boolean> {
    this.#hasWritten = true
    if (!(await this.#withTimeout(this.#store.swap(read.version, encodeRoster(next))))) return false
    const { log } = this.#system
    for (const { address: node, uid, isExpelled } of read.nodes) {
      const after = next.nodes.find((each) => each.uid === uid)
      if (after === undefined) log.warn({ node }, 'evicted a node whose lease has expired')
      else if (after.isExpelled && !isExpelled)
        log.warn({ node }, 'expelling a node after a network partition or a manual down')
    }
    return true
  }

  #onRoundCompleted(effects: readonly ArbiterEffect[]): void {
    this.#storeFailure = undefined
    if (this.#hasLeaseExpired && this.#now() < this.machine.leaseUntil) {
      this.#hasLeaseExpired = false
      this.#system.log.info({}, 'node lease renewed; entities and singletons resume')
    }
    const all = [...effects]
    if (this.machine.ownEntry === undefined) {
      this.#sendHeartbeats()
      // Only a running peer counts: the address of a crashed one may now belong to another cluster.
      const [peer] = this.machine.silentLivePeers(this.#now())
      if (peer !== undefined && this.#isRefused(peer.address))
        all.push({ type: 'ShutDown', reason: this.joinProblem })
    }
    if (all.some(({ type }) => type === 'ShutDown')) {
      this.#phase = 'Stopped'
      this.#system.platform.timers.cancel(this.#timer)
    }
    for (const effect of all) this.#membership?.tell(effect)
    this.#node.onArbiterRound()
  }

  /** Whether the link to `address` fails for a reason that a retry cannot fix. */
  #isRefused(address: string): boolean {
    return (
      this.#remoting.isOutdated(address) || REFUSAL.test(this.#remoting.failureOf(address) ?? '')
    )
  }

  #withTimeout<T>(call: Promise<T>): Promise<T> {
    const { timers } = this.#system.platform
    return new Promise((resolve, reject) => {
      const timer = timerTask(() => reject(new Error(`no reply within ${CALL_TIMEOUT_MS} ms`)))
      timers.start(timer, CALL_TIMEOUT_MS)
      call.finally(() => timers.cancel(timer)).then(resolve, reject)
    })
  }

  #now(): number {
    return livenessMs(this.#system.platform.clock)
  }
}

/** Heartbeats between the roster's nodes. An unregistered node receives no regular ones, so it sets `wantsReply`. */
const arbiterHeartbeatProtocol: Protocol<{
  readonly hasStore: boolean
  readonly wantsReply: boolean
}> = {
  name: 'arbiter',
  stream: 'control',
  codec: () => record({ hasStore: boolean(), wantsReply: boolean() }),
  expiresAfterMs: 1_000,
  isRepeated: true,
  isUrgent: true,
}

/** The link failures of a wrong secret or certificate. */
const REFUSAL = /authenticat|certificate/
const CALL_TIMEOUT_MS = 3_000
/** The most compare-and-swap attempts for one roster update. */
const ATTEMPTS_MAX = 20
const WARN_EVERY_TICKS = 20
const LATE_MS = 1_000
