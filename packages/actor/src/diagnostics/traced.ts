/** The records and listeners of a `MessageTracer`. */
import { inspect } from 'node:util'
import type { ActorRef } from '../refs/actor-ref.ts'

/** The actor whose code is running. */
export interface Sender {
  readonly name: string
  readonly node: string
  /** The id of the message that the actor is handling or, in a child's first setup, that caused its spawn. */
  readonly cause?: string | undefined
  /** Names the kind of message that began this chain of causes, such as `auctioneer.Tick`. */
  readonly flow?: string | undefined
}

/** A message that has reached an actor of the app, or was dropped on its way there. */
export interface TracedMessage {
  /** Unique across nodes and restarts, except that the attempts of an `entity()` call share one. */
  readonly id: string
  readonly node: string
  readonly to: string
  readonly sender: Sender | undefined
  readonly message: unknown
  readonly type: string
  readonly flow: string
  /** True for the reply to an actor's ask, and for a message to its adapter. */
  readonly isReply?: boolean
  outcome: 'Handled' | 'Unhandled' | 'Failed' | 'Dropped'
  /** What the handler threw, or why the message was dropped. */
  problem?: unknown
  /** Set for an `entity()` call: its reply ref, and whether it is a retry. */
  readonly call?: { readonly replyTo: unknown; readonly isRetry?: boolean }
}

/** How a message has reached its mailbox or ask. */
export interface Arrival {
  readonly recipient: ActorRef<never>
  /** `Routed`: through a shard region or a singleton's proxy. `CallReply`: the runtime's reply to an `entity()` call. */
  readonly via: 'Direct' | 'Routed' | 'CallReply'
}

/** Follows one write of replicated data. */
export interface WriteListener {
  /** Called when the node at `address` acknowledges the write, possibly after `ended`. */
  acknowledged(address: string): void
  /** Called when the writer receives its result. */
  ended(problem: string | undefined): void
}

export interface TraceListener {
  /** Called before the handler runs. It may return a function to call when the handler has finished. */
  received(traced: TracedMessage): (() => void) | undefined
  /** Called after the handling of an already reported message: a stashed one, or an ask's reply. */
  handledLater?(traced: TracedMessage): void
  /** Whether `holds` has to see the next message. */
  readonly isIntercepting: boolean
  /**
   * Returns true to withhold the message until `deliver` is called. A batch of entity sends has several `traced`
   * entries.
   */
  holds?(traced: readonly TracedMessage[], deliver: () => void, arrival: Arrival): boolean
  /**
   * Called with each message to a sharded actor or singleton, and each of its ask replies, because these could cross
   * nodes.
   */
  routed?(to: string, message: unknown, isSharded: boolean): void
  /** Replaces the refs that a test has brought from other nodes, in a message that no actor of the app has sent. */
  withOwnRefs?(message: unknown, recipient: ActorRef<never>): unknown
  /** Replaces a ref that is about to be serialized, if a test has brought it from another node. */
  ownRef?(ref: object): object
  /** Called when a message is sent to `recipient`, possibly more than once. */
  sent?(recipient: ActorRef<never>, sender: Sender | undefined): void
  /**
   * Called for a failure that neither an app supervisor nor the parent handles. `isRetry` means that the runtime
   * retried a failed start, with no new message since.
   */
  failed?(actor: string, error: unknown, isRetry: boolean): void
  /** True under `strict: 'warnings'`, which turns on further checks for mistakes. */
  readonly isStrict?: boolean
  /** The actor that last used each persistence id, shared by all nodes. */
  readonly storedBy?: Map<string, string>
  /**
   * Called when a sharded actor is passivated, losing its in-memory state. `reason` is a clause to follow "because".
   */
  passivated?(actor: string, reason: string): void
  /** Returns true to drop runtime messages from the node with this uid. */
  isMuted?(uid: string): boolean
  /** Called when an `entity()` call fails or is dropped. Without this method, no `entity()` calls are reported. */
  callEnded?(id: string, outcome: 'Failed' | 'Dropped', problem: unknown): void
  /** Called when an actor makes the `entity()` call `id`. */
  called?(sender: Sender, id: string): void
  /** Called when the store confirms the `state` caused by the message `sender.cause`. */
  stored?(sender: Sender, state: unknown): void
  /**
   * Called after an `entity()` method, reminder or task, or a change to an app's replicated key. `step` describes it.
   */
  stepped?(step: string): void
  /** Called when an `entity()` begins work that no message caused, such as `the reminder expire`. */
  began?(actor: string, work: string): void
  /**
   * Returns true to delay a change or read of an app's replicated key from the node `from`, until `deliver` is called.
   */
  lags?(from: string, deliver: () => void): boolean
  /** Returns true to delay the `Terminated` of the actor `from` to its watcher `to`, until `deliver` is called. */
  holdsNotice?(from: string | undefined, to: string | undefined, deliver: () => void): boolean
  /** Called for a replicated write. Returns a listener for its progress, or undefined to ignore it. */
  wrote?(key: string, consistency: string, sender: Sender | undefined): WriteListener | undefined
  /** Called for a replicated write that was refused, or whose function threw. */
  writeFailed?(key: string, consistency: string, sender: Sender | undefined, error: unknown): void
}

/** Turns a message of the runtime to an `entity()` actor into the calls and sends that it carries. */
export type CallsIn = (message: unknown) => readonly {
  readonly id: string
  readonly from: string | undefined
  readonly message: unknown
}[]

/** The context attached to a traced message: its sender, and the observer's own context. */
export class TracedContext {
  readonly sender: Sender | undefined
  readonly carried: unknown
  /** Whether a test has intercepted and then released the message. */
  isReleased = false
  /** Set for a stashed message, which has been reported already. */
  stashedRecord: TracedMessage | undefined = undefined
  /** Set for a message to an adapter: the message before its conversion. */
  originalMessage: unknown = undefined

  constructor(sender: Sender | undefined, carried: unknown) {
    this.sender = sender
    this.carried = carried
  }
}

/** Extracts the observer's context from a possible `TracedContext` wrapper. */
export function observerContextOf(carried: unknown): unknown {
  return carried instanceof TracedContext ? carried.carried : carried
}

/** Whether a message has a `type` field that names it. Never throws. */
export function hasTypeField(message: unknown): boolean {
  try {
    return typeof (message as { readonly type?: unknown } | null)?.type === 'string'
  } catch {
    return false
  }
}

/** Formats a message's fields other than `type` on one line, with refs as paths. Never throws. */
export function messageText(message: unknown, lengthMax: number): string {
  if (typeof message === 'string' && message.length <= TYPE_LENGTH_MAX) return ''
  try {
    const hasType = hasTypeField(message)
    const { type: _type, ...fields } = hasType ? (message as Record<string, unknown>) : {}
    const text = inspect(hasType ? fields : message, {
      depth: 4,
      breakLength: Infinity,
      compact: true,
      maxArrayLength: 10,
      maxStringLength: lengthMax,
    })
    return text === '{}' ? '' : text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text
  } catch {
    return '(cannot be shown)'
  }
}

/**
 * Estimates the bytes that a message retains, from five levels of nesting and each list's first items. Never throws.
 */
export function messageBytes(message: unknown): number {
  try {
    return estimateBytes(message, 5)
  } catch {
    // A revoked proxy cannot be read.
    return 32
  }
}

function estimateBytes(value: unknown, depth: number): number {
  if (typeof value === 'string') return 16 + value.length
  if (typeof value !== 'object' || value === null || depth === 0) return 8
  if (Array.isArray(value)) return estimateCollectionBytes(value, value.length, depth)
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    if ('tell' in value) return 8
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return value.byteLength
    if (value instanceof Map || value instanceof Set)
      return estimateCollectionBytes(value.values(), value.size, depth)
  }
  let bytes = 32
  // Read descriptors, to avoid running the app's getters.
  for (const name in value)
    bytes += estimateBytes(Object.getOwnPropertyDescriptor(value, name)?.value, depth - 1)
  return bytes
}

/**
 * Estimates a collection's size from its first two items. It extrapolates from the smaller, so that one outlier is not
 * multiplied.
 */
function estimateCollectionBytes(
  [first, second]: Iterable<unknown>,
  count: number,
  depth: number,
): number {
  const [a, b] = [estimateBytes(first, depth - 1), estimateBytes(second, depth - 1)]
  return 16 + Math.max(a, b) + (count - 1) * Math.min(a, b)
}

/** A string message up to this length is used as its own type name. */
export const TYPE_LENGTH_MAX = 100
