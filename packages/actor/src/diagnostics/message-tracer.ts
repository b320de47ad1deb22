import { AsyncLocalStorage } from 'node:async_hooks'
import type { ActorRef } from '../refs/actor-ref.ts'
import { typeOf } from '../api/dead-letters.ts'
import { replyRefIn } from '../refs/undelivered.ts'
import { actorName, topLevelNameOf, isProxy } from './actor-names.ts'
import {
  type Arrival,
  type CallsIn,
  type Sender,
  TracedContext,
  type TracedMessage,
  type TraceListener,
  TYPE_LENGTH_MAX,
} from './traced.ts'

type Ref = ActorRef<never>

/** The parts of an actor system that a tracer uses. */
export interface TracerHost {
  /** Called when a test withholds a message from its mailbox. */
  onIntercepted(message: unknown): void
  readonly uid: string
  readonly dispatcher: { readonly current: unknown }
  /** Returns the context for a message sent now. */
  contextForMessage(recipient: Ref, message: unknown): unknown
  /** Returns the current sender, without calling the observer. */
  sender(): Sender | undefined
  withCarried(carried: unknown, send: () => void): void
  isUnhandled(next: unknown, message: unknown): boolean
}

/** The running actor, and the message that it is handling. */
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
  /**
   * Extracts the calls from messages, by `entity()` type. Only the calls are reported, because the messages are
   * internal.
   */
  readonly callExtractors: Map<string, CallsIn> = new Map()
  /** Whether this is a simulation, which passes senders outside link frames to keep the frames' bytes unchanged. */
  isSimulated = false
  /** The pool routers. They watch their routees, but do not handle their failures. */
  readonly poolRouters: WeakSet<Ref> = new WeakSet()
  /**
   * Maps a sharded actor that replaces a failed one to a check of whether all its messages are left over from a failed
   * start.
   */
  readonly startRetryChecks: WeakMap<Ref, () => boolean> = new WeakMap()
  readonly #host: TracerHost
  /** The actor that owns each reply ref or message adapter. */
  readonly #refOwners = new WeakMap<
    Ref,
    { readonly owner: Sender; readonly asked?: string | undefined }
  >()
  /** The caller and target of each `entity()` call, by reply ref. */
  readonly #entityCalls = new WeakMap<Ref, { readonly owner: Sender; readonly asked: string }>()
  /** The replies that were reported, which `context.ask` may pass on unchanged. */
  readonly #reportedReplies = new WeakMap<object, TracedMessage>()
  /** The sender record of each actor whose handler is running. Unlike a `Scope`, it always survives an `await`. */
  readonly #runningHandlers = new WeakMap<Ref, Sender>()
  /** Maps each child to its parent and the message that caused the spawn. */
  readonly #spawnCauses = new WeakMap<
    Ref,
    { readonly by: Sender; readonly isStarting: () => boolean }
  >()
  #idCounter = 0

  constructor(host: TracerHost, node: string, listener: TraceListener) {
    this.#host = host
    this.node = node
    this.listener = listener
  }

  /** The running actor, as a sender. Undefined outside the app's actors. */
  get sender(): Sender | undefined {
    const actor = this.#host.dispatcher.current as Ref | null
    const scope = scopes.getStore()
    if (actor === null || scope?.actor === actor) return scope?.sender
    const name = this.#appActorName(actor)
    if (name === undefined) return undefined
    const spawn = this.#spawnCauses.get(actor)
    return spawn?.isStarting() ? { ...spawn.by, name } : { name, node: this.node }
  }

  /** Attributes the messages that `child` sends while starting to the message that `parent` is handling. */
  onSpawned(child: Ref, parent: Ref, isStarting: () => boolean): void {
    const by = this.sender
    if (by?.cause !== undefined && by.name === actorName(parent))
      this.#spawnCauses.set(child, { by, isStarting })
  }

  /** Whether the messages of `actor` have to pass through `handle`. */
  isTraced(actor: Ref, carried: unknown): boolean {
    return carried instanceof TracedContext || this.#appActorName(actor) !== undefined
  }

  /** Runs and traces the handler of `actor`. `isOwn` means that the message comes from its own timer. */
  handle(
    actor: Ref,
    message: unknown,
    carried: unknown,
    isOwn: boolean,
    run: () => unknown,
  ): unknown {
    const { node } = this
    const to = this.#appActorName(actor)
    const known = carried instanceof TracedContext ? carried : undefined
    if (to === undefined)
      return known && isProxy(actor) ? scopes.run({ actor, sender: known.sender }, run) : run()
    const from = isOwn ? { name: to, node } : known?.sender
    const reported =
      known?.stashedRecord ?? (from?.name === to ? this.#takeReply(message, to) : undefined)
    const isAdapted = known?.originalMessage !== undefined
    const traced =
      reported ?? this.#createRecord(to, known?.originalMessage ?? message, from, isAdapted)
    const report = reported
      ? () => this.listener.handledLater?.(traced)
      : this.listener.received(traced)
    const sender = { name: to, node, cause: traced.id, flow: traced.flow }
    if (this.listener.stored !== undefined) this.#runningHandlers.set(actor, sender)
    const finished = (): void => {
      if (this.#runningHandlers.get(actor) === sender) this.#runningHandlers.delete(actor)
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
      const next = scopes.run({ actor, sender, traced }, run)
      if (next instanceof Promise) next.then(returned, failed)
      else returned(next)
      return next
    } catch (error) {
      failed(error)
      throw error
    }
  }

  /**
   * Returns a callback that attributes a state change to the actor's current message. Call it once the store confirms
   * the write.
   */
  onStoredCallback(actor: Ref): ((state: unknown) => void) | undefined {
    const sender = this.#runningHandlers.get(actor)
    return sender && ((state) => this.listener.stored?.(sender, state))
  }

  /** Runs a method or task of an `entity()` actor. `cause` identifies that run. */
  runAs<T>(actor: Ref, cause: string | undefined, run: () => T): T {
    return scopes.run(
      { actor, sender: { name: actorName(actor) ?? '', node: this.node, cause } },
      run,
    )
  }

  /** Runs code outside any actor, whose messages come from `sender`. */
  sendAs<T>(sender: Sender | undefined, run: () => T): T {
    return scopes.run({ actor: null, sender }, run)
  }

  /**
   * Returns the context for a stashed message. The message being handled keeps its original sender and trace record.
   */
  contextForStash(message: unknown, carried: unknown): unknown {
    const traced = scopes.getStore()?.traced
    if (!(carried instanceof TracedContext) || traced === undefined || traced.message !== message)
      return carried
    return Object.assign(new TracedContext(traced.sender, carried.carried), {
      stashedRecord: traced,
    })
  }

  /** Records the running actor as the owner of a new adapter, or of the reply ref of an ask to `target`. */
  onRefCreated(ref: Ref, target?: Ref): void {
    const owner = this.sender
    if (owner === undefined) return
    const asked = target && this.#appActorName(target)
    if (target === undefined || asked !== undefined || isProxy(target))
      this.#refOwners.set(ref, { owner, asked })
    else if (this.listener.isIntercepting && target.path.startsWith('entity:'))
      this.#entityCalls.set(ref, { owner, asked: actorName(target) as string })
  }

  /** Reports a failure that no app supervisor handles, unless a watching parent receives it as a signal. */
  onActorFailed(actor: Ref, error: unknown, watchingParent?: Ref): void {
    const name = this.#appActorName(actor)
    const isHandled =
      watchingParent && !this.poolRouters.has(watchingParent) && this.#appActorName(watchingParent)
    if (name !== undefined && !isHandled)
      this.listener.failed?.(name, error, this.startRetryChecks.get(actor)?.() === true)
  }

  onPassivated(actor: Ref, reason: string): void {
    const name = this.#appActorName(actor)
    if (name !== undefined) this.listener.passivated?.(name, reason)
  }

  /** Excludes an ask's reply from tracing, because the runtime sends it instead of the target actor. */
  ignoreReply(ref: Ref): void {
    this.#refOwners.delete(ref)
  }

  /** Reports the reply to an actor's ask, which does not pass through `handle`. */
  onReply(ref: Ref, reply: unknown): void {
    if (!this.#refOwners.has(ref)) return
    for (const traced of this.#recordsFor(ref, reply)) {
      if (typeof reply === 'object' && reply !== null) this.#reportedReplies.set(reply, traced)
      this.listener.received(traced)?.()
    }
  }

  /** Removes and returns the record of `message`, if it was already reported as a reply to the actor `to`. */
  #takeReply(message: unknown, to: string): TracedMessage | undefined {
    const traced = this.#reportedReplies.get(message as object)
    if (traced?.to !== to) return undefined
    this.#reportedReplies.delete(message as object)
    return traced
  }

  /** Reports the calls in a message that has reached an `entity()` actor. */
  onEntityMessage(actor: Ref, message: unknown): void {
    if (this.listener.callEnded === undefined || this.#appActorName(actor) !== undefined) return
    for (const traced of this.#recordsFor(actor, message)) this.listener.received(traced)
  }

  onDropped(recipient: Ref, message: unknown, reason: string): void {
    for (const traced of this.#recordsFor(recipient, message))
      this.listener.received({ ...traced, outcome: 'Dropped', problem: reason })?.()
  }

  /**
   * Reports a skipped request as dropped. One that waited for fencing or a state load already has a record, which is
   * updated.
   */
  onSkipped(actor: Ref, message: unknown, reason: string): void {
    const traced = scopes.getStore()?.traced
    if (traced === undefined || traced.message !== message)
      return this.onDropped(actor, message, reason)
    traced.outcome = 'Dropped'
    traced.problem = reason
  }

  /** The actor whose handler runs the calling code, also after an `await`. */
  get runningActor(): unknown {
    return scopes.getStore()?.actor
  }

  /**
   * Returns true if a test withholds the message from `recipient`. On release, it is sent to `via`. `isRouted` means
   * that it was sent to a sharded actor or singleton, so must be serializable.
   */
  intercept(
    recipient: Ref,
    message: unknown,
    via: { tell(message: never): void } = recipient,
    isRouted: boolean = via !== recipient,
  ): boolean {
    const routedTo = isRouted ? this.#appActorName(recipient) : undefined
    if (routedTo !== undefined && this.listener.routed !== undefined) {
      this.listener.routed(routedTo, message, via !== recipient)
      const replyTo = replyRefIn(message)
      if (replyTo)
        replyChecks.set(replyTo, (reply) => this.listener.routed?.(routedTo, reply, false))
    } else replyChecks.get(recipient)?.(message)
    if (!this.listener.isIntercepting) return false
    const carried = this.#host.contextForMessage(recipient, message)
    const {
      sender,
      isReleased,
      carried: observed,
    } = carried instanceof TracedContext ? carried : new TracedContext(undefined, carried)
    if (isReleased) return false
    const released = Object.assign(new TracedContext(sender, observed), { isReleased: true })
    const deliver = (): void => this.#host.withCarried(released, () => via.tell(message as never))
    const call = this.#entityCalls.get(recipient)
    const batch = call
      ? [this.#createRecord(call.owner.name, 'Reply', { name: call.asked, node: '' })]
      : this.#recordsFor(recipient, message)
    const arrival: Arrival = { recipient, via: call ? 'CallReply' : isRouted ? 'Routed' : 'Direct' }
    const isHeld = this.listener.holds?.(batch, deliver, arrival) === true
    if (isHeld) this.#host.onIntercepted(message)
    return isHeld
  }

  /** Builds the trace records of a message being sent to `recipient`. Returns none for runtime messages. */
  #recordsFor(recipient: Ref, message: unknown): readonly TracedMessage[] {
    const { owner, asked } = this.#refOwners.get(recipient) ?? {}
    const to = owner?.name ?? actorName(recipient)
    if (to === undefined) return []
    let sender = this.#host.sender()
    if (asked !== undefined) sender ??= { ...owner, name: asked, node: '' }
    const callsIn = owner ? undefined : this.callExtractors.get(topLevelNameOf(to))
    if (callsIn === undefined) return [this.#createRecord(to, message, sender, owner !== undefined)]
    if (this.listener.callEnded === undefined) return []
    const { replyTo, isRetry = false } = Object(message) as NonNullable<TracedMessage['call']>
    return callsIn(message).map(({ id, from, message: call }) => ({
      ...this.#createRecord(
        to,
        call,
        from === undefined || from === sender?.name ? sender : { name: from, node: '' },
      ),
      id,
      call: { replyTo, isRetry },
    }))
  }

  #createRecord(
    to: string,
    message: unknown,
    sender: Sender | undefined,
    isReply = false,
  ): TracedMessage {
    const type =
      typeof message === 'string' && message.length <= TYPE_LENGTH_MAX ? message : typeOf(message)
    const id = `${this.#host.uid}@${++this.#idCounter}`
    const flow = sender?.flow ?? `${topLevelNameOf(to)}.${type}`
    return { id, node: this.node, to, sender, message, type, flow, isReply, outcome: 'Handled' }
  }

  /** Returns the actor's name, or undefined for runtime and `entity()` actors. */
  #appActorName(actor: Ref): string | undefined {
    const name = actorName(actor)
    return name === undefined ||
      (this.callExtractors.size > 0 && this.callExtractors.has(topLevelNameOf(name)))
      ? undefined
      : name
  }
}

/** The serializability check for a sharded actor's or singleton's reply, by reply ref. */
const replyChecks = new WeakMap<Ref, (reply: unknown) => void>()
const scopes = new AsyncLocalStorage<Scope | undefined>()

/** Runs code without a current sender, for a shared loop that one actor happens to start. */
export function runOutsideActors<T>(run: () => T): T {
  return scopes.getStore() === undefined ? run() : scopes.run(undefined, run)
}
