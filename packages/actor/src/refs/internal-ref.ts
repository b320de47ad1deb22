import type { ActorRef } from './actor-ref.ts'
import { ActorError } from '../base/errors.ts'
import type { Gate } from './runtime-entry.ts'

/** The internal interface shared by all kinds of refs: cells, reply refs, message adapters and remote refs. */
export interface InternalRef extends ActorRef<unknown> {
  /** A key that is equal for refs to the same incarnation: the ref itself if local, or a string if remote. */
  readonly identity: unknown
  readonly isLocal: boolean
  /** True once the actor is known to have stopped; never true before. */
  readonly isTerminated: boolean
  /** True for an ask's reply ref, local or remote. */
  readonly isReplyRef?: boolean
  /** How often a local actor, or the owner of a local adapter, has restarted. */
  readonly restartCount?: number
  /** The type of the message that caused a local actor's last restart. Unset after a backoff without a limit. */
  readonly failedOn?: string | undefined
  /** The watched or published adapters with the same owner. Set only on local adapters. */
  readonly siblingAdapters?: Iterable<InternalRef>
  /** Can delay messages from this actor. Its termination signal passes the same gate, so cannot overtake them. */
  readonly gate?: Gate | undefined
  /** Sends a system message, which overtakes user messages. */
  tellSystem(message: SystemMessage): void
  /** Sends a message that never leaves the process, bypassing `messageCheck`. If absent, use `tell`. */
  tellUnchecked?(message: unknown): void
  /** Sends a message that is tracked as a waiting `Attempt`. Only cells implement this. */
  tellAttempt?(message: unknown): void
}

/** A ref in this process, which can be sent to other nodes. */
export interface LocalRef extends InternalRef {
  readonly isLocal: true
  /** 0 for refs that are not actors. */
  readonly uid: number
  /** Makes the ref reachable by path from other nodes. Most refs never need this. */
  publish(): void
  /** Whether `publish` was called. Other nodes cannot reach an unpublished ref. */
  readonly isPublished: boolean
}

/** Returns a ref's internal interface. For an actor system, returns its guardian. */
export function internal(ref: ActorRef<never>): InternalRef {
  return (
    (ref as { readonly guardianRef?: InternalRef }).guardianRef ?? (ref as unknown as InternalRef)
  )
}

/** Detects a sharded actor's ref, which outlives each incarnation and so cannot be watched. */
export function isSharded(ref: ActorRef<never>): boolean {
  const inner = internal(ref)
  return inner.tellSystem === undefined && typeof inner.identity === 'string'
}

/** Returns a ref's internal interface, or throws NOT_WATCHABLE if it cannot be watched. */
export function asWatchable(ref: ActorRef<never>): InternalRef {
  if (typeof internal(ref).tellSystem === 'function') return internal(ref)
  throw new ActorError(
    'NOT_WATCHABLE',
    `cannot watch ${ref.path}: it is not the ref of one running actor. A sharded actor's ref stays valid when the actor stops or moves; let the actor send its context.self, and use that`,
  )
}

export type SystemMessageType =
  /** Installs the initial behavior, which is in `detail`. */
  | 'Start'
  | 'Stop'
  /** `ref` wants to know when this actor stops. */
  | 'Watch'
  | 'Unwatch'
  /** The watched actor `ref` has stopped; `detail` is a Failure or undefined. */
  | 'DeathNotice'
  /** The child `ref` has stopped; `detail` is a Failure or undefined. */
  | 'ChildTerminated'
  /** An async handler resolved with `detail`. `suspensionId` identifies the suspension. */
  | 'Settled'
  /** An async handler rejected or timed out, with the error `detail`. */
  | 'SettledWithError'
  /** The backoff before a restart has elapsed. */
  | 'RestartDue'
  /** A stop or restart no longer has to wait for a resource. */
  | 'ResourceEnded'

/** A control message to a cell. It is also a node of the cell's `systemMessages` list. */
export class SystemMessage {
  readonly type: SystemMessageType
  readonly ref: InternalRef | undefined
  readonly detail: unknown
  readonly suspensionId: number
  next: SystemMessage | null = null

  constructor(type: SystemMessageType, ref?: InternalRef, detail?: unknown, wait = 0) {
    this.type = type
    this.ref = ref
    this.detail = detail
    this.suspensionId = wait
  }
}

/** Wraps the cause of an actor's failure, so that a thrown `undefined` differs from a normal stop. */
export class Failure {
  readonly cause: unknown
  /** The message being handled, if any. */
  readonly message: unknown
  /** Whether a supervisor chose to stop the actor, or gave up restarting it. */
  readonly isSupervised: boolean
  constructor(cause: unknown, message?: unknown, isSupervised = false) {
    this.cause = cause
    this.message = message
    this.isSupervised = isSupervised
  }
}

/** Reverses a list of system messages, which is built newest first. */
export function reverseSystemMessages(newest: SystemMessage): SystemMessage {
  let oldest = newest
  let rest = newest.next
  newest.next = null
  while (rest !== null) {
    const next = rest.next
    rest.next = oldest
    oldest = rest
    rest = next
  }
  return oldest
}

/** Makes Node's `inspect` print instances of `refClass` as a short string, instead of their whole object graph. */
export function setCustomInspect(refClass: { readonly prototype: { toString(): string } }): void {
  Object.defineProperty(refClass.prototype, Symbol.for('nodejs.util.inspect.custom'), {
    value(this: { toString(): string }): string {
      return `ActorRef(${this.toString()})`
    },
  })
}
