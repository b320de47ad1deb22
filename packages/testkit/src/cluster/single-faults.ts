import type { ActorRef } from '@troupe/actor'
import { addressIn, type Arrival, type TracedMessage } from '@troupe/actor/spi'

/** What `exploreApp` does to one message. */
export type MessageFault = 'lose' | 'delay' | 'crash' | 'duplicate'

/** A message at which a fault can be injected. */
export interface FaultPoint {
  /** `Arriving`: in front of the mailbox, for a fault of the link. `Received`: in its handler, for a crash. */
  readonly stage: 'Arriving' | 'Received'
  /** Counts the points of its stage from 1. Up to the fault, a rerun has the same points. */
  readonly number: number
  readonly traced: TracedMessage
  /** Whether it gets the faults of its stage by default. */
  readonly isDefault: boolean
  /** Whether the recipient has replied. */
  hasReply: boolean
}

/** The effects of faults on the cluster. */
export interface FaultHost {
  readonly delayMs: number
  isProbe(name: string): boolean
  after(delayMs: number, happen: () => void): void
  crash(node: string, hasReplied: boolean): void
}

/** Numbers the messages of one run, and injects the fault that `choose` returns for one of them. */
export class SingleFaults {
  readonly #host: FaultHost
  readonly #choose: (point: FaultPoint) => Injection | undefined
  readonly #counts = { Arriving: 0, Received: 0 }
  /** By ref: the actors that got it in a message that could cross a link. What they or their children send to it could cross too. */
  readonly #holders = new WeakMap<object, Set<string>>()
  /** By reply address: the requests without a reply, oldest first. */
  readonly #requests = new WeakMap<object, FaultPoint[]>()
  #crashesAtReplyTo: FaultPoint | undefined
  #delayed: { readonly route: string; readonly deliveries: (() => void)[] } | undefined

  constructor(host: FaultHost, choose: (point: FaultPoint) => Injection | undefined) {
    this.#host = host
    this.#choose = choose
  }

  /** Returns whether the message is kept from its mailbox. */
  holds(traced: TracedMessage, arrival: Arrival, held: { drop(): void; deliver(): void }): boolean {
    if (this.#host.isProbe(traced.to)) return false
    const { sender, to, node } = traced
    const deliver = (): void => held.deliver()
    const route = JSON.stringify([sender?.name, sender?.node, to, node])
    if (route === this.#delayed?.route) return this.#delayed.deliveries.push(deliver) > 0
    const { fault } =
      this.#choose(this.#point('Arriving', traced, this.#crosses(traced, arrival))) ?? {}
    if (fault === 'lose') held.drop()
    else if (fault === 'duplicate') this.#host.after(0, deliver)
    else if (fault === 'delay') {
      const { deliveries } = (this.#delayed = { route, deliveries: [deliver] })
      this.#host.after(this.#host.delayMs, () => {
        this.#delayed = undefined
        for (const each of deliveries) each()
      })
    }
    return fault === 'lose' || fault === 'delay'
  }

  /** A handler begins. Returns what to call when it has settled. */
  received(traced: TracedMessage): (() => void) | undefined {
    if (traced.outcome === 'Dropped' || this.#host.isProbe(traced.to)) return undefined
    const point = this.#point('Received', traced, traced.to !== ROUTES)
    const replyTo = replyAddressOf(traced.call ?? traced.message)
    if (replyTo !== undefined)
      this.#requests.set(replyTo, [...(this.#requests.get(replyTo) ?? []), point])
    const injection = this.#choose(point)
    if (injection === undefined) return undefined
    if (!injection.hasReply) return () => this.#host.crash(traced.node, false)
    this.#crashesAtReplyTo = point
    return undefined
  }

  /** The actor `sender` is telling `recipient` something. The runtime sends the replies of `entity()` types. */
  sent(recipient: ActorRef<never>, sender: string | undefined): void {
    const requests = this.#requests.get(recipient) ?? []
    const isAnswered = ({ traced }: FaultPoint): boolean =>
      traced.call !== undefined || traced.to === sender
    for (const point of requests.filter(isAnswered)) {
      point.hasReply = true
      requests.splice(requests.indexOf(point), 1)
      if (point === this.#crashesAtReplyTo) this.#host.crash(point.traced.node, true)
    }
  }

  #point(stage: FaultPoint['stage'], traced: TracedMessage, isDefault: boolean): FaultPoint {
    return { stage, number: ++this.#counts[stage], traced, isDefault, hasReply: false }
  }

  /** Whether the message of an actor has crossed a link, or would with another placement of shards and singletons. */
  #crosses({ sender, to, node, message }: TracedMessage, { recipient, via }: Arrival): boolean {
    if (sender === undefined || sender.name === ROUTES || to === ROUTES) return false
    const isWithin = (name: string): boolean => `${sender.name}/`.startsWith(`${name}/`)
    const isHeld = (ref: object): boolean => [...(this.#holders.get(ref) ?? [])].some(isWithin)
    const isRemote = sender.node !== node && sender.node !== ''
    const crosses = isRemote || (!isWithin(to) && (via !== 'Direct' || isHeld(recipient)))
    // A local message can forward a ref that has crossed.
    for (const ref of refsIn(message, 3).filter((each) => crosses || isHeld(each)))
      this.#holders.set(ref, (this.#holders.get(ref) ?? new Set<string>()).add(to))
    return crosses
  }
}

/** The name under which the app's HTTP routes send messages. A test also uses routes for its checks. */
export const ROUTES = '(http)'

/** With `hasReply`, a crash waits for the reply. Otherwise it waits for the handler to settle. */
export interface Injection {
  readonly fault: MessageFault
  readonly hasReply: boolean
}

function replyAddressOf(message: unknown): object | undefined {
  const { replyTo } = Object(message) as { readonly replyTo?: unknown }
  return refsIn(replyTo, 0)[0] ?? addressIn(message)
}

function refsIn(value: unknown, depth: number): object[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return []
  if ('tell' in value) return [value]
  return depth === 0 ? [] : Object.values(value).flatMap((each) => refsIn(each, depth - 1))
}
