import type { ActorRef } from './actor-ref.ts'
import type { Behavior, SpawnOptions } from './behavior.ts'
import type { CoordinatedShutdown } from './coordinated-shutdown.ts'
import type { DeadLetters } from './dead-letters.ts'
import type { EventStream } from './event-stream.ts'
import type { Logger } from './logger.ts'
import type { Platform } from './platform.ts'
import type { ActorSettings } from './settings.ts'
import type { Observer } from './telemetry/observer.ts'

/** What a system is made with; everything has a default. */
export interface ActorSystemOptions {
  /** Turns on the defaults of that release. Set it in a new program; see docs/upgrading.md#defaults. */
  readonly defaults?: '0.9' | undefined
  /** The world the system lives in. Default: this process, with its clock, timers, random numbers and disk. */
  readonly platform?: Platform
  /** Where logs go. Default: pino at level `info` to standard output. */
  readonly logger?: Logger
  /** What should differ from `defaultActorSettings`. */
  readonly settings?: Partial<ActorSettings>
  /** Looks on: tracing, profiling. Default: nobody, which costs nothing. */
  readonly observer?: Observer
  /**
   * Serialization check, for tests: each message between actors of this process is replaced by what
   * this makes of it, such as a round trip through a codec. When it throws, the message is dropped
   * (NotSerializable) and an error logged. Default: none; refs are handed over as they are.
   */
  readonly messageCheck?: (message: unknown) => unknown
}

/**
 * A tree of actors in one process. Its guardian, at `/user`, is the actor behind the system's own
 * ref: telling the system is telling the guardian. When the guardian stops, the system goes down.
 */
export interface ActorSystem<in M = never> extends ActorRef<M> {
  /** As given to `ActorSystem.create`. */
  readonly name: string
  /** Names this incarnation; another run of the same program has another one. */
  readonly uid: string
  /** Time, chance, timers, disk and network as this system sees them. */
  readonly platform: Platform
  /** What was given, with defaults filled in. */
  readonly settings: ActorSettings
  /** Logs for the system as a whole; actors use `context.log`. */
  readonly log: Logger
  /** Counts what was not delivered, by reason. */
  readonly deadLetters: DeadLetters
  /** Events of this system: dead letters, unhandled messages, failures, and what packages and users publish. */
  readonly eventStream: EventStream
  /** What happens when the system goes down, in order; add tasks of your own here. */
  readonly coordinatedShutdown: CoordinatedShutdown
  /** Counted since the start; reading costs a few nanoseconds, keeping them nothing. */
  readonly metrics: SystemMetrics
  /**
   * Starts an actor under `/system`, from outside of any actor; it outlives the guardian, and nobody hears
   * of its failure who does not watch it. For packages, and for programs whose guardian does nothing; else
   * have the guardian start actors, or `SpawnProtocol`.
   */
  systemActorOf<T>(behavior: Behavior<T>, name: string, options?: SpawnOptions<T>): ActorRef<T>
  /** A ref that discards every message. Pass it as `replyTo` when you do not need the reply. */
  readonly ignoreRef: ActorRef<unknown>
  /** The tree of actors as text, for a look at a running system: never more than 1,000 lines. */
  printTree(): string
  /** The one instance of `extension` in this system, made at first use. */
  extension<T>(extension: Extension<T>): T
  /** Puts in place an instance that was made with settings. */
  registerExtension<T>(extension: Extension<T>, instance: T): void
  /** Runs the coordinated shutdown: services, cluster, then all actors. Resolves when nothing is left. */
  terminate(reason?: string): Promise<void>
  /** Resolves when no actor is left, whoever ended the system. Never rejects. */
  readonly whenTerminated: Promise<void>
}

/** Something a system has at most one of: the cluster, the replicator. Found again by its name. */
export interface Extension<T> {
  /** Two extensions of the same name are one. */
  readonly name: string
  /** Makes the instance at first use. May throw EXTENSION_MISSING when it has to be started explicitly. */
  create(system: ActorSystem): T
}

/** What a system has counted since it started. */
export interface SystemMetrics {
  /** Messages that were handled, by actors of packages too; signals do not count. */
  readonly messagesProcessed: number
  /** Those of packages, under `/system`, included. */
  readonly actorsStarted: number
  /** How many of them have stopped. */
  readonly actorsStopped: number
  /** What handlers threw, whatever supervision made of it. */
  readonly failures: number
  /** Restarts by supervision, those after a pause included. */
  readonly restarts: number
  /** Questions to which no reply came in time. */
  readonly asksTimedOut: number
  /** Messages whose receivers did not know what to do with them. */
  readonly unhandled: number
  /** The most messages that ever waited for one actor when its turn came. */
  readonly mailboxHighWater: number
  /** Messages that reached nobody, by reason. */
  readonly deadLetters: ReadonlyMap<string, number>
}
