import type { ActorRef } from '../refs/actor-ref.ts'
import { catchIfPromise } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { internal, type InternalRef, SystemMessage } from '../refs/internal-ref.ts'
import { predecessorsOf } from '../refs/succession.ts'
import { TerminationListener } from '../refs/temp-ref.ts'

declare const madeByEventKind: unique symbol

/** Names one kind of event and its type. Packages and users make their own with `eventKind`. */
export interface EventKind<in out E> extends AnyKind {
  /** A type brand without a runtime value. @internal */
  readonly [madeByEventKind]: (event: E) => E
}

/** An `EventKind` of any event type. */
export interface AnyKind {
  /** Kinds of the same name are the same kind. */
  readonly name: string
  /** A broader kind, whose subscribers also receive this kind's events. */
  readonly parent?: AnyKind
}

/**
 * Creates a kind for events of type `E`. Choose a unique name. With a `parent`, its events also reach the parent's
 * subscribers.
 */
export function eventKind<E>(name: string): EventKind<E>
export function eventKind<E extends P, P>(name: string, parent: EventKind<P>): EventKind<E>
export function eventKind<E>(name: string, parent?: AnyKind): EventKind<E> {
  return (parent === undefined ? { name } : { name, parent }) as EventKind<E>
}

/**
 * Publishes one system's events to subscribers, in order. Events are buffered only in subscribers' mailboxes, so
 * `mailboxCapacity` bounds their memory, and the excess becomes dead letters (MailboxFull). A subscriber is removed as
 * soon as it stops.
 */
export class EventStream {
  readonly #log: Logger | undefined
  readonly #subscriptions = new Map<string, Map<unknown, Subscription>>()
  readonly #watches = new Map<unknown, Watch>()

  /** `log` records errors thrown by filters. @internal */
  constructor(log?: Logger) {
    this.#log = log
  }

  /**
   * Sends `subscriber` all future events of this kind that pass the optional `filter`. Subscribing again replaces the
   * filter. A filter runs in the publisher's turn, so it must be fast. If it throws, the subscriber misses that event.
   */
  subscribe<E>(
    kind: EventKind<E>,
    subscriber: ActorRef<NoInfer<E>>,
    filter?: (event: NoInfer<E>) => boolean,
  ): void {
    const ref = internal(subscriber as ActorRef<never>)
    const identity = identityOf(ref)
    let all = this.#subscriptions.get(kind.name)
    if (all === undefined) this.#subscriptions.set(kind.name, (all = new Map()))
    const isNew = !all.has(identity)
    all.set(identity, { ref, filter: filter as Subscription['filter'] })
    if (isNew) this.#watch(ref, identity, kind.name)
    for (const old of predecessorsOf(ref)) this.unsubscribe(kind, old)
  }

  /** Ends the subscription. Events already in the mailbox still arrive. */
  unsubscribe<E>(kind: EventKind<E>, subscriber: ActorRef<E>): void {
    const ref = internal(subscriber as ActorRef<never>)
    const identity = identityOf(ref)
    if (!this.#removeSubscription(identity, kind.name)) return
    const watch = this.#watches.get(identity)
    watch?.kinds.delete(kind.name)
    if (watch?.kinds.size !== 0) return
    this.#watches.delete(identity)
    ref.tellSystem(new SystemMessage('Unwatch', watch.listener))
  }

  /** Counts this kind's direct subscribers, so that a publisher can skip building an event. */
  subscriberCount(kind: AnyKind): number {
    return this.#subscriptions.get(kind.name)?.size ?? 0
  }

  /** Sends `event` once to each subscriber of `kind` or its ancestors. Never throws. */
  publish<E>(kind: EventKind<E>, event: NoInfer<E>): void {
    if (kind.parent !== undefined) {
      this.#publishWithAncestors(kind, event)
      return
    }
    const all = this.#subscriptions.get(kind.name)
    if (all === undefined) return
    for (const subscription of all.values()) this.#deliverIfAccepted(kind, subscription, event)
  }

  #publishWithAncestors(kind: AnyKind, event: unknown): void {
    const told = new Set<unknown>()
    for (let each: AnyKind | undefined = kind; each !== undefined; each = each.parent) {
      for (const [identity, subscription] of this.#subscriptions.get(each.name) ?? []) {
        if (!told.has(identity) && this.#deliverIfAccepted(each, subscription, event))
          told.add(identity)
      }
    }
  }

  #deliverIfAccepted(kind: AnyKind, { ref, filter }: Subscription, event: unknown): boolean {
    const report = (error: unknown): void =>
      this.#log?.error(
        { kind: kind.name, subscriber: ref.path, err: error },
        'event not delivered: the subscriber or its filter threw',
      )
    try {
      if (filter !== undefined && !catchIfPromise(filter(event), report)) return false
      if (ref.tellUnchecked === undefined) ref.tell(event)
      else ref.tellUnchecked(event)
      return true
    } catch (error) {
      report(error)
      return false
    }
  }

  #watch(ref: InternalRef, identity: unknown, kindName: string): void {
    // A fake ref, such as a test's recorder, cannot be watched.
    if (typeof ref.tellSystem !== 'function') return
    const known = this.#watches.get(identity)
    if (known !== undefined) {
      known.kinds.add(kindName)
      return
    }
    const listener = new TerminationListener(
      () => this.#onSubscriberTerminated(identity),
      'event-stream',
    )
    this.#watches.set(identity, { listener, kinds: new Set([kindName]) })
    ref.tellSystem(new SystemMessage('Watch', listener))
  }

  #onSubscriberTerminated(identity: unknown): void {
    const watch = this.#watches.get(identity)
    this.#watches.delete(identity)
    for (const kindName of watch?.kinds ?? []) this.#removeSubscription(identity, kindName)
  }

  #removeSubscription(identity: unknown, kindName: string): boolean {
    const all = this.#subscriptions.get(kindName)
    if (all?.delete(identity) !== true) return false
    if (all.size === 0) this.#subscriptions.delete(kindName)
    return true
  }
}

interface Subscription {
  readonly ref: InternalRef
  readonly filter: ((event: unknown) => boolean) | undefined
}

interface Watch {
  readonly listener: TerminationListener
  readonly kinds: Set<string>
}

function identityOf(ref: InternalRef): unknown {
  return ref.identity ?? ref
}
