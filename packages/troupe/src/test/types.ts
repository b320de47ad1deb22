import type { Logger, Random } from '@troupe/actor'
import type { ClusterSettings } from '@troupe/cluster'
import type { PersistenceStore } from '@troupe/persistence'
import type { ShardingSettings } from '@troupe/sharding'
import type { TestProbe } from '@troupe/testkit'
import type { MessageTools } from '@troupe/testkit/cluster'
import type { FaultOptions } from '@troupe/testkit/simulator'
import type { App, Client, NodeContext, RequiredDeps, WithoutRole } from '../api/app.ts'
import type { ActorInspection } from '../client/actor-reports.ts'
import type { Duration } from '../duration.ts'
import type { EdgeStorage } from '../edge/client/storage.ts'
import type { Edge, OpenEdgeOptions } from '../edge/client/types.ts'
import type { Entity, Shape } from '../api/entity.ts'
import type { Inspection } from '../entity/inspection.ts'
import type { TimelineEntry } from '../entity/timeline/types.ts'

/** Options of `testApp`. */
export interface TestAppOptions<Deps = unknown> {
  /** How many nodes, named `a`, `b`, `c` and so on. Default 3. */
  readonly nodes?: number
  /**
   * The nodes that have each role, such as `{ api: ['a'], worker: ['b', 'c'] }`. If no roles are configured here or in
   * the settings, every node has all of the app's roles.
   */
  readonly roles?: Readonly<Record<string, readonly string[]>>
  /** The random seed. On virtual time, the same seed gives the same run. Default 1. */
  readonly seed?: number
  /** Uses real time and sockets, so that methods can do I/O. Default false. */
  readonly real?: boolean
  /**
   * Whether the store decides which side survives a partition, as under `troupe start`. Store faults then also affect
   * membership. With false, the downing strategy decides. Default: true, unless the cluster settings rule it out, as
   * `seeds` and `downing` do.
   */
  readonly arbiter?: boolean
  /** Dependencies to use in place of the app's factories. All nodes share them. */
  readonly deps?: Partial<Deps>
  /**
   * Whether to dispose the app's dependencies after each test or run, even on crashed nodes. Skips those passed in
   * `deps`, and shared objects that a factory returns more than once. Default: true.
   */
  readonly disposeDeps?: boolean
  /** A store object, or, if `real` is set, also a folder or PostgreSQL URL. Default: a new store in memory. */
  readonly store?: string | PersistenceStore
  /**
   * Makes `stop` reject if `errors` is not empty. With `'all'`, `errors` also lists the unsupervised exceptions of
   * actors, and unserializable messages to sharded actors and singletons. `'warnings'` adds the runtime's warnings about
   * mistakes, such as mutating a replicated value. Default: `'warnings'`.
   */
  readonly strict?: boolean | 'all' | 'warnings'
  /**
   * Receives the logs of all nodes. Default: the app's `settings.logger`. Without a logger, only the app's errors and
   * warnings are printed.
   */
  readonly logger?: Logger
  /** Cluster settings for all nodes. */
  readonly cluster?: Partial<ClusterSettings>
  /** Sharding settings for all entity types. */
  readonly sharding?: Partial<ShardingSettings>
}

/**
 * The types allowed in `deps`. Each dependency may have its factory's result type, or the type that the entities
 * require.
 */
export type TestDeps<E, Deps> = {
  [K in keyof Deps]: Deps[K] | (K extends keyof RequiredDeps<E> ? RequiredDeps<E>[K] : never)
}

/** Options of `deploy`. */
export interface DeployOptions<Deps = unknown> {
  /**
   * The nodes or node names to replace, in order. Default: the nodes that run another release, or all nodes if there
   * are no such nodes.
   */
  readonly nodes?: readonly (string | TestNode)[]
  /** Dependencies to use in place of the release's factories. Earlier overrides still apply. */
  readonly deps?: Partial<Deps>
}

/**
 * One node of a {@link Harness}. `system`, `cluster`, `data` and `deps` throw while it is down.
 *
 * @example
 * ```ts
 * t.nodes[2].crash()
 * await t.nodes[2].restart()
 * ```
 */
export interface TestNode<E = unknown, Deps = unknown> extends NodeContext {
  /** Whether the node is running: false after `crash` and `leave`. A downed node restarts automatically. */
  readonly isRunning: boolean
  /**
   * A client that uses only this node. Calls fail with NODE_STOPPED while the node is down, except that `exploreApp`
   * retries them.
   */
  readonly client: Client<E>
  /** This node's dependencies. */
  readonly deps: Deps
  /** Stops the node at once, without a graceful shutdown. */
  crash(): void
  /** Crashes the node if it runs, and starts it again. Rejects if it cannot join in 2 minutes. */
  restart(): Promise<void>
  /** Stops the node gracefully. Resolves when it is down, also if it crashes first. */
  leave(): Promise<void>
  /** Starts a probe that lasts until this node goes down. Its expectations advance virtual time. */
  createProbe<M>(name?: string): TestProbe<M>
  /** Sends a request to the app's `http` routes on this node. It fails with NODE_STOPPED while the node is down. */
  fetch(path: string | URL, init?: RequestInit): Promise<Response>
}

/**
 * The state of an entity type. An interface becomes a plain object type, which can be cast to a `Record`.
 *
 * @typeParam Type - A result of `entity`.
 */
export type StateOf<Type> =
  Type extends Entity<unknown, unknown, Shape<infer State>>
    ? State extends
        | Record<string, unknown>
        | readonly unknown[]
        | Date
        | ReadonlyMap<unknown, unknown>
        | ReadonlySet<unknown>
        | Uint8Array
      ? State
      : State extends object
        ? { [K in keyof State]: State[K] }
        : State
    : unknown

/**
 * Types the `state` of an `Inspection`. Adds nothing if the state is unknown.
 *
 * @typeParam State - The state of an entity type.
 */
export type TypedState<State> = unknown extends State ? unknown : { readonly state: State }

/** Options of `t.openEdge`. */
export interface TestEdgeOptions extends Omit<OpenEdgeOptions, 'storage'> {
  /** The device's storage. Reuse it to simulate a restart. Default: a new `memoryStorage()`. */
  readonly storage?: EdgeStorage
  /** The nodes or node names that the device tries in turn. Default: all. */
  readonly nodes?: readonly (string | TestNode)[]
  /** The headers of the request that `edge.authorize` gets, such as a cookie. */
  readonly headers?: Readonly<Record<string, string>>
}

/** A `troupe/edge` client on the test's clock. Awaiting `whenSynced` or `whenReached` runs virtual time. */
export interface TestEdge extends Edge {
  /** Blocks the device's traffic in both directions until `heal`. Unlike `disconnect`, it notifies neither side. */
  cutOff(): void
  /** Ends `cutOff`. If the connection timed out meanwhile, the device reconnects after its backoff. */
  heal(): void
}

/** The test API that `testApp` returns and scenarios receive. */
export interface Harness<E = unknown, Deps = unknown> extends AsyncDisposable, MessageTools {
  /** A client that uses any running node, and fails over to another. */
  readonly client: Client<E>
  /** All nodes, including those that are down. */
  readonly nodes: readonly TestNode<E, Deps>[] & Readonly<Record<0 | 1 | 2, TestNode<E, Deps>>>
  /** Network faults. */
  readonly network: {
    /**
     * Cuts the links between groups of nodes or node names, until `heal`. A single group is cut from the rest. If the
     * partition lasts, one side is downed, normally the smaller one.
     *
     * @example
     * ```ts
     * t.network.partition(['c'])
     * ```
     */
    partition(...groups: readonly (readonly (string | TestNode)[])[]): void
    /**
     * Delays what these nodes (default: all) send to and receive from other nodes, until `heal`.
     *
     * @example
     * ```ts
     * t.network.delay('40ms', ['a']) // a round trip from a takes 80 ms
     * ```
     */
    delay(duration: Duration, nodes?: readonly (string | TestNode)[]): void
    /** Ends all partitions and delays. */
    heal(): void
  }
  /** Store faults. */
  readonly store: {
    /**
     * Makes the fraction `share` (default 1) of store calls fail, including calls for durable keys. Half of the failing
     * writes are still stored.
     */
    fail(share?: number): void
    /** Cuts these nodes off from the store until `heal`. With the arbiter, other nodes evict them. */
    cutOff(nodes: readonly (string | TestNode)[]): void
    /**
     * Delays each store request by `duration`. `heal` ends this fault, and releases the waiting requests. A request
     * times out after 10 s. With `arbiter: true`, node lease renewals are delayed too, so a delay of several seconds
     * pauses sharded actors.
     *
     * @example
     * ```ts
     * t.store.delay('200ms')
     * ```
     */
    delay(duration: Duration): void
    /** Ends all faults of the store. */
    heal(): void
  }
  /** The time that actors and entities see. */
  readonly clock: {
    /** Returns the milliseconds since 1970. */
    now(): number
    /**
     * Advances virtual time, and runs the timers, messages and reminders that fall due. With `real: true`, only the
     * first second of `duration` passes in real time. The rest advances only the wall clock, which `self.now()` and
     * reminders use.
     *
     * @example
     * ```ts
     * await t.clock.advance('10m')
     * ```
     */
    advance(duration: Duration): Promise<void>
    /**
     * Advances time until `condition` is true. Rejects after `timeout` (default 60 s), reporting the description `what`
     * and the last messages.
     */
    until(
      condition: () => boolean | Promise<boolean>,
      timeout?: Duration,
      what?: string,
    ): Promise<void>
  }
  /** Returns the sorted ids of a type's running instances. */
  inspect(type: keyof E & string): Promise<string[]>
  /** Inspects a top-level actor or singleton on each node that runs it. */
  inspect(name: string): Promise<ActorInspection[]>
  /**
   * Returns an entity's node, state and stored work, or a sharded actor's node, mailbox size and timers. Does not start
   * a sharded actor. Omits the state if it exceeds 768 KiB, including its index entries.
   */
  inspect<Type extends keyof E & string>(
    type: Type,
    id: string,
  ): Promise<Inspection & TypedState<StateOf<WithoutRole<E[Type]>>>>
  /** Runs virtual time until `promise` settles. Needed for promises from a node's `system` or `data`. */
  run<T>(promise: Promise<T>): Promise<T>
  /** Crashes all nodes, starts them again, and waits until they serve calls. */
  restart(): Promise<void>
  /** Stops all nodes. */
  stop(): Promise<void>
  /**
   * Advances time until no send, task or due reminder is left, including retries. Rejects, listing the stuck work, if
   * only permanently failed tasks remain or an hour passes. With `real: true`, also rejects after a minute without
   * progress.
   */
  settled(): Promise<void>
  /**
   * Replaces the nodes with another release of the app, one at a time and gracefully. Each first drains for 5 s, as
   * after SIGTERM. Resolves with a client that has the types of that release. To roll back, deploy the earlier app.
   *
   * @typeParam Next - The entity types of the release.
   * @typeParam NextDeps - Its dependencies.
   */
  deploy<Next, NextDeps>(
    app: App<Next, NextDeps>,
    options?: DeployOptions<NoInfer<TestDeps<Next, NextDeps>>>,
  ): Promise<Client<Next>>
  /**
   * Sends a request to the app's `http` routes, like the global `fetch` but without a network. A node calls the app's
   * `http` function only at its first request.
   */
  fetch(path: string | URL, init?: RequestInit): Promise<Response>
  /** Returns the recent calls, sends, reminders and tasks, oldest first, optionally for one type or entity. */
  timeline(type?: keyof E & string, id?: string): readonly TimelineEntry[]
  /**
   * The errors thrown by reminders, sends, tasks and entity loads. Omits `UserError`s, transient errors such as
   * CALL_TIMED_OUT, and some errors that injected faults explain, such as TASK_TIMED_OUT. `strict` can add other
   * errors, and so can stored data that does not match a deployed release. Remove the errors that the test expects.
   */
  readonly errors: Error[]
  /** Opens a `troupe/edge` client of the app, over a simulated connection. */
  openEdge(options?: TestEdgeOptions): Promise<TestEdge>
  /**
   * Runs the synchronous `check` after each message that an actor of the app handles, and after each change of a
   * replica. If `check` throws or returns `false`, the next `clock.advance`, `clock.until` or `stop` rejects, naming
   * that message or change. A check that reads a stopped node is skipped. Requires virtual time.
   *
   * @example
   * ```ts
   * t.always('at most one leader', () => leaders.size <= 1)
   * ```
   */
  always(name: string, check: () => unknown): void
  /**
   * Evaluates `condition` at the same moments as `always`. If the condition is never true, `stop` rejects. `exploreApp`
   * and `simulateApp` instead reject if it was true in none of their runs.
   */
  sometimes(name: string, condition: () => unknown): void
}

/** The app during one run of `simulateApp`. */
export interface SimulatedApp<E = unknown, Deps = unknown> extends Harness<E, Deps> {
  /** The seed of this run. */
  readonly seed: number
  /** Seeded randomness for the test. */
  readonly random: Random
  /** Returns the operations to run: all, or a subset while a failure is shrunk. */
  workload<T>(name: string, operations: readonly T[]): readonly T[]
  /** Injects random node, network and store faults. Resolves when the cluster has recovered. */
  faults(options?: AppFaultOptions): Promise<void>
}

/** Which faults `SimulatedApp.faults` injects. */
export interface AppFaultOptions extends Omit<FaultOptions, 'nodes' | 'healsCoreOnly'> {
  /**
   * Whether to inject store faults too: calls fail or hang, and failed writes may be stored late. With `arbiter: true`,
   * nodes are also cut off from the store. Default true.
   */
  readonly store?: boolean
}

/**
 * `Options` with the `strict` of {@link TestAppOptions}.
 *
 * @typeParam Options - For example, `TestAppOptions`.
 */
export type WithWarnings<Options> = Omit<Options, 'strict'> & Pick<TestAppOptions, 'strict'>
