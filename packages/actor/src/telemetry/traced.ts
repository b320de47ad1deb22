/** What a `MessageTracer` reports, and to whom. */
import { inspect } from 'node:util'
import type { ActorRef } from '../actor-ref.ts'

/** The actor whose code is running. */
export interface Sender {
  readonly name: string
  readonly node: string
  /** The id of the message that it is handling or, in a child's first setup, that led to its spawn. Otherwise undefined. */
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
  /** For an `entity()` call: the reply address, and whether the runtime has sent the call before. */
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
  /** The node at this address has the write. It can be called after `ended`. */
  acknowledged(address: string): void
  /** The caller has its reply. */
  ended(problem: string | undefined): void
}

export interface TraceListener {
  /** Called before the handler runs. It may return a function to call when the handler has finished. */
  received(traced: TracedMessage): (() => void) | undefined
  /** A handler has finished a message that was reported earlier: a stashed one, or the reply to an ask. */
  handledLater?(traced: TracedMessage): void
  /** Whether `holds` has to see the next message. */
  readonly isIntercepting: boolean
  /** True if the listener keeps the message from its mailbox. A batch of sends has several entries. */
  holds?(traced: readonly TracedMessage[], deliver: () => void, arrival: Arrival): boolean
  /** A message has reached a sharded behavior or singleton, or that actor has replied to an ask. It could have been on another node. */
  routed?(to: string, message: unknown, isSharded: boolean): void
  /** A message is being told to `recipient`. It can be called more than once for a message. */
  sent?(recipient: ActorRef<never>, sender: Sender | undefined): void
  /**
   * An actor has thrown, and neither a supervisor of the app nor its parent handles that. With `isRetry`, the runtime
   * has repeated a failed start, and the actor has got no further message.
   */
  failed?(actor: string, error: unknown, isRetry: boolean): void
  /** True under `strict: 'warnings'`, which turns on further checks for mistakes. */
  readonly isStrict?: boolean
  /** Shared by the nodes: the actor that last used each persistence id. */
  readonly storedBy?: Map<string, string>
  /** A sharded behavior is being passivated, which erases its memory. `reason` completes "because". */
  passivated?(actor: string, reason: string): void
  /** True if the runtime's messages from the node with this uid are to be lost. */
  isMuted?(uid: string): boolean
  /** An `entity()` call has not succeeded. A listener without this method gets no such calls. */
  callEnded?(id: string, outcome: 'Failed' | 'Dropped', problem: unknown): void
  /** The running actor has made the `entity()` call `id`. */
  called?(sender: Sender, id: string): void
  /** The store has confirmed `state`, which the message `sender.cause` led to. */
  stored?(sender: Sender, state: unknown): void
  /** An `entity()` has run a method, reminder or task, or the replica of an app's key has changed. `step` says which. */
  stepped?(step: string): void
  /** The `entity()` actor begins `work` that no message has caused, such as `the reminder expire`. */
  began?(actor: string, work: string): void
  /** True if the listener holds a change or read of an app's key, which comes from the node at the address `from`. */
  lags?(from: string, deliver: () => void): boolean
  /** Returns undefined for a write that it does not follow. */
  wrote?(key: string, consistency: string, sender: Sender | undefined): WriteListener | undefined
}

/** Turns a message of the runtime to an `entity()` actor into the calls and sends that it carries. */
export type CallsIn = (message: unknown) => readonly {
  readonly id: string
  readonly from: string | undefined
  readonly message: unknown
}[]

/** Travels with a message in place of the observer's context, which it wraps. */
export class Traced {
  readonly sender: Sender | undefined
  readonly carried: unknown
  /** A test has intercepted and then delivered the message. */
  isReleased = false
  /** Set for a stashed message, which has been reported already. */
  stashed: TracedMessage | undefined = undefined
  /** Set for a message to an adapter: the message before its conversion. */
  original: unknown = undefined

  constructor(sender: Sender | undefined, carried: unknown) {
    this.sender = sender
    this.carried = carried
  }
}

/** The observer's part of what travels with a message. */
export function untraced(carried: unknown): unknown {
  return carried instanceof Traced ? carried.carried : carried
}

/** Whether a message has a `type` field that names it. Never throws. */
export function isTagged(message: unknown): boolean {
  try {
    return typeof (message as { readonly type?: unknown } | null)?.type === 'string'
  } catch {
    return false
  }
}

/** The content of a message besides its `type`, on one line. A ref is shown as its path. Never throws. */
export function messageText(message: unknown, lengthMax: number): string {
  if (typeof message === 'string' && message.length <= TYPE_LENGTH_MAX) return ''
  try {
    const hasType = isTagged(message)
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

/** About the memory that a message keeps alive. It looks at five levels, and at the first items of a list. Never throws. */
export function messageBytes(message: unknown): number {
  try {
    return bytesOf(message, 5)
  } catch {
    // A revoked proxy cannot be read.
    return 32
  }
}

function bytesOf(value: unknown, depth: number): number {
  if (typeof value === 'string') return 16 + value.length
  if (typeof value !== 'object' || value === null || depth === 0) return 8
  if (Array.isArray(value)) return bytesOfItems(value, value.length, depth)
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    if ('tell' in value) return 8
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return value.byteLength
    if (value instanceof Map || value instanceof Set)
      return bytesOfItems(value.values(), value.size, depth)
  }
  let bytes = 32
  // A getter is the app's code, and is not called.
  for (const name in value)
    bytes += bytesOf(Object.getOwnPropertyDescriptor(value, name)?.value, depth - 1)
  return bytes
}

/** Measures two items. The others count as the smaller, so that one large item is not multiplied. */
function bytesOfItems([first, second]: Iterable<unknown>, count: number, depth: number): number {
  const [a, b] = [bytesOf(first, depth - 1), bytesOf(second, depth - 1)]
  return 16 + Math.max(a, b) + (count - 1) * Math.min(a, b)
}

/** A message that is a string of up to this length is its own type. */
export const TYPE_LENGTH_MAX = 100
