import { AsyncLocalStorage } from 'node:async_hooks'
import type { ActorRef } from '../actor-ref.ts'
import { typeOf } from '../dead-letters.ts'
import { addressIn } from '../refs/undelivered.ts'
import { actorName, familyOf, isProxy } from './actor-names.ts'
import {
  type Arrival,
  type CallsIn,
  type Sender,
  Traced,
  type TracedMessage,
  type TraceListener,
  TYPE_LENGTH_MAX,
} from './traced.ts'

type Ref = ActorRef<never>

/** What a tracer needs of its system. */
export interface TracerHost {
  /** A test keeps the message from its mailbox. */
  held(message: unknown): void
  readonly uid: string
  readonly dispatcher: { readonly current: unknown }
  /** What would travel with a message that is sent now. */
  told(recipient: Ref, message: unknown): unknown
  /** The sender in that, without a call of the observer. */
  sender(): Sender | undefined
  withCarried(carried: unknown, send: () => void): void
  isUnhandled(next: unknown, message: unknown): boolean
}

/** The code of `actor` that is running, and the message that it handles. */
interface Scope {
  readonly actor: unknown
  readonly sender: Sender | undefined
  readonly traced?: TracedMessage
}

/**
 * Reports the messages of the app's actors on one node, each with its sender and outcome. Only tests and `troupe dev`
 * have one. It starts no timer and draws no random number, so it changes no simulated run.
 */
export class MessageTracer {
  readonly node: string
  readonly listener: TraceListener
  /** By `entity()` type. The runtime runs their actors, so only the calls in their messages are reported. */
  readonly callTypes: Map<string, CallsIn> = new Map()
  /** In a simulation, senders travel beside the frames of a link, whose bytes must not change. */
  isSimulated = false
  /** A pool router watches its routees, but does not handle their failures. */
  readonly pools: WeakSet<Ref> = new WeakSet()
  /** For a sharded actor that replaces a failed one: whether it only has the messages of a failed start. */
  readonly retries: WeakMap<Ref, () => boolean> = new WeakMap()
  readonly #host: TracerHost
  /** By reply address or message adapter: the actor that receives its messages. */
  readonly #owners = new WeakMap<
    Ref,
    { readonly owner: Sender; readonly asked?: string | undefined }
  >()
  /** By reply address: the caller and the target of an `entity()` call. */
  readonly #calls = new WeakMap<Ref, { readonly owner: Sender; readonly asked: string }>()
  /** The replies that were reported, which `context.ask` may pass on unchanged. */
  readonly #replies = new WeakMap<object, TracedMessage>()
  /** By actor, while its handler runs. Unlike a scope, it always outlasts an `await`. */
  readonly #handling = new WeakMap<Ref, Sender>()
  /** By child: its parent, with the message that it was handling at the spawn. */
  readonly #spawns = new WeakMap<Ref, { readonly by: Sender; readonly isStarting: () => boolean }>()
  #count = 0

  constructor(host: TracerHost, node: string, listener: TraceListener) {
    this.#host = host
    this.node = node
    this.listener = listener
  }

  /** Undefined outside the actors of the app. */
  get sender(): Sender | undefined {
    const actor = this.#host.dispatcher.current as Ref | null
    const scope = currentScope()
    if (actor === null || scope?.actor === actor) return scope?.sender
    const name = this.#behaviorName(actor)
    if (name === undefined) return undefined
    const spawn = this.#spawns.get(actor)
    return spawn?.isStarting() ? { ...spawn.by, name } : { name, node: this.node }
  }

  /** What `child` sends while `isStarting` belongs to the flow of the message that `parent` is handling. */
  spawned(child: Ref, parent: Ref, isStarting: () => boolean): void {
    const by = this.sender
    if (by?.cause !== undefined && by.name === actorName(parent))
      this.#spawns.set(child, { by, isStarting })
  }

  /** Whether the messages of `actor` have to pass through `handle`. */
  follows(actor: Ref, carried: unknown): boolean {
    return carried instanceof Traced || this.#behaviorName(actor) !== undefined
  }

  /** Runs the handler of `actor` for a message. `isOwn`: the message comes from one of its timers. */
  handle(
    actor: Ref,
    message: unknown,
    carried: unknown,
    isOwn: boolean,
    run: () => unknown,
  ): unknown {
    const { node } = this
    const to = this.#behaviorName(actor)
    const known = carried instanceof Traced ? carried : undefined
    if (to === undefined)
      return known && isProxy(actor) ? runIn({ actor, sender: known.sender }, run) : run()
    const from = isOwn ? { name: to, node } : known?.sender
    const reported =
      known?.stashed ?? (from?.name === to ? this.#takeReply(message, to) : undefined)
    const isAdapted = known?.original !== undefined
    const traced = reported ?? this.#traced(to, known?.original ?? message, from, isAdapted)
    const report = reported
      ? () => this.listener.handledLater?.(traced)
      : this.listener.received(traced)
    const sender = { name: to, node, cause: traced.id, flow: traced.flow }
    if (this.listener.stored !== undefined) this.#handling.set(actor, sender)
    const finished = (): void => {
      if (this.#handling.get(actor) === sender) this.#handling.delete(actor)
      report?.()
    }
    const returned = (next: unknown): void => {
      if (this.#host.isUnhandled(next, message)) traced.outcome = 'Unhandled'
      finished()
    }
    const failed = (error: unknown): void => {
      traced.outcome = 'Failed'
      traced.problem = error
      finished()
    }
    try {
      const next = runIn({ actor, sender, traced }, run)
      if (next instanceof Promise) next.then(returned, failed)
      else returned(next)
      return next
    } catch (error) {
      failed(error)
      throw error
    }
  }

  /** The message that `actor` is handling changes its state. Call the result once the store has confirmed that. */
  storing(actor: Ref): ((state: unknown) => void) | undefined {
    const sender = this.#handling.get(actor)
    return sender && ((state) => this.listener.stored?.(sender, state))
  }

  /** Runs a method or task of an `entity()` actor. `cause` identifies that run. */
  runAs<T>(actor: Ref, cause: string | undefined, run: () => T): T {
    return runIn({ actor, sender: { name: actorName(actor) ?? '', node: this.node, cause } }, run)
  }

  /** Runs code outside any actor, whose messages come from `sender`. */
  sendAs<T>(sender: Sender | undefined, run: () => T): T {
    return runIn({ actor: null, sender }, run)
  }

  /** What travels with a message that `actor` stashes. The one that it is handling keeps its sender and its record. */
  stashed(message: unknown, carried: unknown): unknown {
    const traced = currentScope()?.traced
    if (!(carried instanceof Traced) || traced === undefined || traced.message !== message)
      return carried
    return Object.assign(new Traced(traced.sender, carried.carried), { stashed: traced })
  }

  /** The running actor has created a message adapter, or the reply address of an ask to `target`. */
  created(ref: Ref, target?: Ref): void {
    const owner = this.sender
    if (owner === undefined) return
    const asked = target && this.#behaviorName(target)
    if (target === undefined || asked !== undefined || isProxy(target))
      this.#owners.set(ref, { owner, asked })
    else if (this.listener.isIntercepting && target.path.startsWith('entity:'))
      this.#calls.set(ref, { owner, asked: actorName(target) as string })
  }

  /** `actor` has thrown, and no supervisor of the app handles that. A parent that watches it gets a signal. */
  failed(actor: Ref, error: unknown, watchingParent?: Ref): void {
    const name = this.#behaviorName(actor)
    const isHandled =
      watchingParent && !this.pools.has(watchingParent) && this.#behaviorName(watchingParent)
    if (name !== undefined && !isHandled)
      this.listener.failed?.(name, error, this.retries.get(actor)?.() === true)
  }

  passivated(actor: Ref, reason: string): void {
    const name = this.#behaviorName(actor)
    if (name !== undefined) this.listener.passivated?.(name, reason)
  }

  /** The runtime will reply to this ask, and not the actor that was asked. */
  ignoreReply(ref: Ref): void {
    this.#owners.delete(ref)
  }

  /** Reports the reply to an actor's ask, which has no handler. */
  replied(ref: Ref, reply: unknown): void {
    if (!this.#owners.has(ref)) return
    for (const traced of this.#arriving(ref, reply)) {
      if (typeof reply === 'object' && reply !== null) this.#replies.set(reply, traced)
      this.listener.received(traced)?.()
    }
  }

  /** The record of `message`, if it is a reply that was reported for the actor `to`. */
  #takeReply(message: unknown, to: string): TracedMessage | undefined {
    const traced = this.#replies.get(message as object)
    if (traced?.to !== to) return undefined
    this.#replies.delete(message as object)
    return traced
  }

  /** Reports the calls in a message that has reached an `entity()` actor. */
  routed(actor: Ref, message: unknown): void {
    if (this.listener.callEnded === undefined || this.#behaviorName(actor) !== undefined) return
    for (const traced of this.#arriving(actor, message)) this.listener.received(traced)
  }

  dropped(recipient: Ref, message: unknown, reason: string): void {
    for (const traced of this.#arriving(recipient, message))
      this.listener.received({ ...traced, outcome: 'Dropped', problem: reason })?.()
  }

  /** `actor` does not handle a request. One that waited for the fence or the actor's state was reported already. */
  skipped(actor: Ref, message: unknown, reason: string): void {
    const traced = currentScope()?.traced
    if (traced === undefined || traced.message !== message)
      return this.dropped(actor, message, reason)
    traced.outcome = 'Dropped'
    traced.problem = reason
  }

  /** The actor whose handler runs the calling code, also after an `await`. */
  get running(): unknown {
    return currentScope()?.actor
  }

  /**
   * True if a test keeps the message from `recipient`. To deliver it later, it is told to `via`. `isRouted`: it was
   * sent to the ref of a sharded actor or singleton, so it must be fit to cross a link.
   */
  holds(
    recipient: Ref,
    message: unknown,
    via: { tell(message: never): void } = recipient,
    isRouted: boolean = via !== recipient,
  ): boolean {
    const routedTo = isRouted ? this.#behaviorName(recipient) : undefined
    if (routedTo !== undefined && this.listener.routed !== undefined) {
      this.listener.routed(routedTo, message, via !== recipient)
      const replyTo = addressIn(message)
      if (replyTo)
        replyChecks.set(replyTo, (reply) => this.listener.routed?.(routedTo, reply, false))
    } else replyChecks.get(recipient)?.(message)
    if (!this.listener.isIntercepting) return false
    const carried = this.#host.told(recipient, message)
    const {
      sender,
      isReleased,
      carried: observed,
    } = carried instanceof Traced ? carried : new Traced(undefined, carried)
    if (isReleased) return false
    const released = Object.assign(new Traced(sender, observed), { isReleased: true })
    const deliver = (): void => this.#host.withCarried(released, () => via.tell(message as never))
    const call = this.#calls.get(recipient)
    const batch = call
      ? [this.#traced(call.owner.name, 'Reply', { name: call.asked, node: '' })]
      : this.#arriving(recipient, message)
    const arrival: Arrival = { recipient, via: call ? 'CallReply' : isRouted ? 'Routed' : 'Direct' }
    const isHeld = this.listener.holds?.(batch, deliver, arrival) === true
    if (isHeld) this.#host.held(message)
    return isHeld
  }

  /** Describes a message that is being told to `recipient`. Empty for one of the runtime. */
  #arriving(recipient: Ref, message: unknown): readonly TracedMessage[] {
    const { owner, asked } = this.#owners.get(recipient) ?? {}
    const to = owner?.name ?? actorName(recipient)
    if (to === undefined) return []
    let sender = this.#host.sender()
    if (asked !== undefined) sender ??= { ...owner, name: asked, node: '' }
    const callsIn = owner ? undefined : this.callTypes.get(familyOf(to))
    if (callsIn === undefined) return [this.#traced(to, message, sender, owner !== undefined)]
    if (this.listener.callEnded === undefined) return []
    const { replyTo, isRetry = false } = Object(message) as NonNullable<TracedMessage['call']>
    return callsIn(message).map(({ id, from, message: call }) => ({
      ...this.#traced(
        to,
        call,
        from === undefined || from === sender?.name ? sender : { name: from, node: '' },
      ),
      id,
      call: { replyTo, isRetry },
    }))
  }

  #traced(
    to: string,
    message: unknown,
    sender: Sender | undefined,
    isReply = false,
  ): TracedMessage {
    const type =
      typeof message === 'string' && message.length <= TYPE_LENGTH_MAX ? message : typeOf(message)
    const id = `${this.#host.uid}@${++this.#count}`
    const flow = sender?.flow ?? `${familyOf(to)}.${type}`
    return { id, node: this.node, to, sender, message, type, flow, isReply, outcome: 'Handled' }
  }

  /** Undefined for the actors of the runtime and of `entity()` types. */
  #behaviorName(actor: Ref): string | undefined {
    const name = actorName(actor)
    return name === undefined || (this.callTypes.size > 0 && this.callTypes.has(familyOf(name)))
      ? undefined
      : name
  }
}

/** By the reply address of an ask to a sharded behavior or singleton. */
const replyChecks = new WeakMap<Ref, (reply: unknown) => void>()
const scopes = new AsyncLocalStorage<Scope | undefined>()
let syncScope: Scope | undefined
let followsAwaits = true

/**
 * Whether a message that is sent after an `await` has a sender. On Node.js 20 that slows every promise of the process,
 * from the next message of an app's actor until it is turned off.
 */
export function followAwaits(isOn: boolean): void {
  followsAwaits = isOn
  if (!isOn) scopes.disable()
}

/** For a loop that an actor may start, but that runs the code of others. */
export function outsideActors<T>(run: () => T): T {
  return currentScope() === undefined ? run() : runIn(undefined, run)
}

function currentScope(): Scope | undefined {
  return followsAwaits ? scopes.getStore() : syncScope
}

function runIn<T>(scope: Scope | undefined, run: () => T): T {
  if (followsAwaits) return scopes.run(scope, run)
  const outer = syncScope
  syncScope = scope
  try {
    return run()
  } finally {
    syncScope = outer
  }
}
