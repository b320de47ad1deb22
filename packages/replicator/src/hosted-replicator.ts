import { type ActorRef, type ActorSystem, reasonOf, type TimerService } from '@troupe/actor'
import { isWorthALine } from '@troupe/actor/spi'
import { Cluster } from '@troupe/cluster'
import { HybridClock } from '@troupe/crdt'
import type { ReplicatorCommand } from './commands.ts'
import { ReplicatorError } from './errors.ts'
import { replicatorProtocol } from './protocol.ts'
import { replicatorActor } from './replicator-actor.ts'
import { Replicator } from './replicator.ts'
import { CLOCK_AHEAD, CLOCK_BEHIND, reportsTo } from './reports.ts'
import type { ReplicatorSettings } from './settings.ts'
import { waiting, type WaitOptions } from './waiting.ts'

/** Whether a node can take and keep what it has to. */
export interface ReplicatorHealth {
  /**
   * False while durable keys cannot be loaded, after a write that the store has refused until one succeeds, and
   * while its clock is so far off that this node lacks what others have written, or most others what it writes.
   */
  readonly isHealthy: boolean
  /** Why not. */
  readonly reason?: string
}

/**
 * A replicator with all it needs of its node: the members, links, clocks, an actor that gives it turns,
 * and its place in the order in which the node ends.
 */
export class HostedReplicator {
  readonly replicator: Replicator
  readonly actor: ActorRef<ReplicatorCommand>
  /** Names this replica. */
  readonly self: string
  readonly #system: ActorSystem
  /** The first attempt to load durable keys, which calls wait for. */
  #firstLoad: Promise<void> = Promise.resolve()
  /** Why the last attempt has failed. */
  #notLoaded: unknown
  /** Until durable keys are loaded, however long that takes. */
  loading: Promise<void> | undefined

  constructor(system: ActorSystem, settings: ReplicatorSettings) {
    const cluster = Cluster.get(system)
    const { platform, log } = system
    const random = platform.random.fork('replicator')
    this.#system = system
    this.self = cluster.self.uid
    const replicator: Replicator = new Replicator(
      {
        self: cluster.self,
        replica: new HybridClock(this.self, {
          wallMs: () => platform.clock.wallMs(),
          soon: (act) => platform.executor.soon(act),
        }),
        timers: platform.timers,
        now: () => platform.clock.monotonicMs(),
        wallMs: () => platform.clock.wallMs(),
        below: (bound) => random.below(bound),
        post: (to, message) => cluster.remoting.post(to, replicatorProtocol, message),
        soon: () => actor.tell(FLUSH),
        next: (act) => platform.executor.soon(act),
        ...reportsTo(log, cluster.self.address),
      },
      settings,
    )
    this.replicator = replicator
    replicator.members.keepsPlaces = cluster.settings.arbiter === undefined
    const join = (): void => {
      const { members, unreachable } = cluster.state
      replicator.membersChanged(members, unreachable)
    }
    // Not before there is an actor: a second start is refused there, and must leave the store alone.
    let load = (): void => {}
    this.loading =
      settings.durable &&
      new Promise((resolve) => {
        load = () => resolve(this.#load(join))
      })
    const actor: ActorRef<ReplicatorCommand | typeof FLUSH> = system.systemActorOf(
      replicatorActor(replicator, cluster, settings, this.loading),
      'replicator',
    )
    this.actor = actor
    load()
    cluster.remoting.register(replicatorProtocol, (from, message) =>
      replicator.receive(from, message),
    )
    if (this.loading === undefined) join()
    system.coordinatedShutdown.addTask('before-cluster-shutdown', 'send the last changes', () =>
      this.#drained(),
    )
    system.coordinatedShutdown.addTask('before-actor-system-terminate', 'close the store', () =>
      replicator.close(),
    )
  }

  get timers(): TimerService {
    return this.#system.platform.timers
  }

  /** Tries until it works: what is wrong may be mended, and others need this node. */
  async #load(join: () => void): Promise<void> {
    const { log } = this.#system
    const node = Cluster.get(this.#system).self.address
    let attempt = (this.#firstLoad = this.replicator.load())
    for (let count = 1, isLoaded = false; !isLoaded; count++) {
      try {
        await attempt
        isLoaded = true
      } catch (error) {
        this.#notLoaded = error
        if (isWorthALine(count)) log.error({ node, err: error, count }, NOT_LOADED)
        attempt = this.replicator.load()
      }
    }
    if (this.#notLoaded !== undefined) log.info({}, 'durable keys loaded after an earlier failure')
    this.#notLoaded = undefined
    this.loading = undefined
    join()
  }

  /**
   * Whatever needs the durable keys waits for them; without any, nothing waits. While they cannot be loaded it
   * gets what `refuse` makes of STORE_NOT_LOADED; default: it rejects with that.
   */
  whenLoaded<T>(act: () => Promise<T>, refuse?: (error: unknown) => T): Promise<T> {
    if (this.loading === undefined) return act()
    const isLoaded =
      this.#notLoaded === undefined ? this.#firstLoad : Promise.reject(this.#notLoaded as Error)
    return isLoaded.then(act, refuse)
  }

  get health(): ReplicatorHealth {
    const trouble = this.#notLoaded ?? this.replicator.storeTrouble
    if (trouble !== undefined) return { isHealthy: false, reason: reasonOf(trouble) }
    if (this.loading !== undefined)
      return { isHealthy: false, reason: 'durable keys are being loaded' }
    const { members } = this.replicator
    if (members.isClockBehind) return { isHealthy: false, reason: CLOCK_BEHIND }
    return members.isClockAhead(this.#system.platform.clock.monotonicMs())
      ? { isHealthy: false, reason: CLOCK_AHEAD }
      : { isHealthy: true }
  }

  /** Resolves at the end of the turn in which `isReached` holds; rejects with `late` after its time. */
  when(isReached: () => boolean, options: WaitOptions, late: () => Error): Promise<void> {
    if (isReached()) return Promise.resolve()
    return waiting(this.timers, options, late, (resolve) =>
      this.replicator.when(isReached, () => resolve()),
    )
  }

  async #drained(): Promise<void> {
    const { replicator } = this
    // Nobody listens to a node that its cluster has written off.
    const isOut = Cluster.get(this.#system).isShutDown
    if (isOut || replicator.members.others.length === 0) return
    await this.when(
      () => replicator.isDrained || replicator.members.others.length === 0,
      { timeoutMs: DRAIN_MS },
      () =>
        new ReplicatorError(
          'NOT_COMPLETE',
          'shutting down before all nodes acknowledged the last updates; updates that reached no other node may be lost',
        ),
    )
  }
}

const FLUSH = { type: 'Flush' } as const
const NOT_LOADED =
  'durable keys failed to load; replicated data is unavailable on this node until a retry succeeds. Check the store'
const DRAIN_MS = 2_000
