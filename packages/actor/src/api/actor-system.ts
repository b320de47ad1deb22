import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior, SpawnOptions } from './behavior.ts'
import type { CoordinatedShutdown } from './coordinated-shutdown.ts'
import type { DeadLetters } from './dead-letters.ts'
import type { EventStream } from './event-stream.ts'
import type { Logger } from '../base/logger.ts'
import type { Platform } from '../platform/platform.ts'
import type { ActorSettings } from './settings.ts'
import type { Observer } from './observer.ts'

/** Options for `ActorSystem.create`. Each has a default. */
export interface ActorSystemOptions {
  /** Provides the clock, timers, random numbers and disk. Default: those of this process. */
  readonly platform?: Platform
  /** Where logs go. Default: pino at level `info` to standard output. */
  readonly logger?: Logger
  /** Overrides for the default settings. */
  readonly settings?: Partial<ActorSettings>
  /** Hooks for tracing or profiling. Default: none, which costs nothing. */
  readonly observer?: Observer
  /**
   * A serialization check for tests, such as a round trip through a codec. Its result replaces each message between
   * local actors. If it throws, the message is dropped (NotSerializable) and an error is logged. Default: none;
   * messages are passed by reference.
   */
  readonly messageCheck?: (message: unknown) => unknown
}

/**
 * A tree of actors in one process. The system is also the {@link ActorRef} of its root actor, the guardian at `/user`.
 * When the guardian stops, the system terminates.
 */
export interface ActorSystem<in M = never> extends ActorRef<M> {
  /** The name given to `ActorSystem.create`. */
  readonly name: string
  /** Identifies this incarnation of the system. It differs in every run. */
  readonly uid: string
  /** The system's clock, random numbers, timers, disk and network. */
  readonly platform: Platform
  /** The effective settings, including defaults. */
  readonly settings: ActorSettings
  /** Logs for the system as a whole; actors use `context.log`. */
  readonly log: Logger
  /** Counts undelivered messages by reason. */
  readonly deadLetters: DeadLetters
  /** Events of this system: dead letters, unhandled messages, failures, and what packages and users publish. */
  readonly eventStream: EventStream
  /** Runs the system's shutdown in phases. Add your own tasks here. */
  readonly coordinatedShutdown: CoordinatedShutdown
  /**
   * The system's counters since it started. Reading them takes nanoseconds, and maintaining them is practically free.
   */
  readonly metrics: SystemMetrics
  /**
   * Starts an actor under `/system`, from outside any actor. It outlives the guardian, and only its watchers are
   * notified if it fails. Intended for packages, and for programs with an empty guardian; otherwise spawn from the
   * guardian, or use `SpawnProtocol`.
   */
  systemActorOf<T>(behavior: Behavior<T>, name: string, options?: SpawnOptions<T>): ActorRef<T>
  /** A ref that discards every message. Pass it as `replyTo` when you do not need the reply. */
  readonly ignoreRef: ActorRef<unknown>
  /** Renders the actor tree as text for debugging, with at most 1,000 actors. */
  printTree(): string
  /** Returns this system's instance of `extension`, creating it on first use. */
  extension<T>(extension: Extension<T>): T
  /** Registers an already configured instance of `extension`. */
  registerExtension<T>(extension: Extension<T>, instance: T): void
  /** Runs the coordinated shutdown: services, cluster, then all actors. Resolves when nothing is left. */
  terminate(reason?: string): Promise<void>
  /** Resolves when the system has terminated, for any reason. Never rejects. */
  readonly whenTerminated: Promise<void>
}

/** A service with at most one instance per system, such as the cluster or replicator. */
export interface Extension<T> {
  /** The unique key under which the instance is registered. */
  readonly name: string
  /** Makes the instance at first use. May throw EXTENSION_MISSING when it has to be started explicitly. */
  create(system: ActorSystem): T
}

/** A system's counters since it started. */
export interface SystemMetrics {
  /** The number of messages handled, including by system actors. Signals are excluded. */
  readonly messagesProcessed: number
  /** The number of actors started, including those under `/system`. */
  readonly actorsStarted: number
  /** The number of actors stopped. */
  readonly actorsStopped: number
  /** The number of handler failures, whatever supervision decided. */
  readonly failures: number
  /** The number of supervised restarts, with or without backoff. */
  readonly restarts: number
  /** The number of asks that timed out. */
  readonly asksTimedOut: number
  /** The number of messages that their receivers left unhandled. */
  readonly unhandled: number
  /** The largest mailbox size seen at the start of an actor's turn. */
  readonly mailboxHighWater: number
  /** The number of undelivered messages, by reason. */
  readonly deadLetters: ReadonlyMap<string, number>
}
