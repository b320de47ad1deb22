import { type Call, kindOf } from './protocol.ts'

/** A call from its arrival to the end of its method. */
export interface Arrival {
  /** With the reply address and deadline of its latest repeat. */
  call: Call
  readonly arrivedAt: number
  /** It was a retry when it arrived, so another owner may have run it. */
  readonly isRerun: boolean
  readonly slot: number | string
  /** Zero once it has left the mailbox. */
  size: number
}

/** Knows the calls that wait for an entity or run in it, so that their repeats take no place. Pure. */
export class Inbox {
  /** Calls that wait. */
  count = 0
  /** Those of them that are batches of sends. */
  batches = 0
  characters = 0
  /** Oldest first. By sequence number, or with the caller's name if another caller has that number. */
  readonly #arrivals = new Map<number | string, Arrival>()

  /** False if no other attempt of `repeat` is here. */
  merge(repeat: Call): boolean {
    const arrival = this.#find(repeat)
    if (arrival === undefined) return false
    // The first attempt can arrive after its retry.
    const { replyTo, deadline } = repeat.isRetry ? repeat : arrival.call
    arrival.call = { ...arrival.call, replyTo, deadline, isRetry: true }
    return true
  }

  add(call: Call, now: number): Arrival {
    const slot = this.#arrivals.has(call.sequence) ? longSlot(call) : call.sequence
    let size = call.args.length
    if (call.more !== undefined) for (const { args } of call.more) size += args.length
    const arrival = { call, arrivedAt: now, isRerun: call.isRetry, slot, size }
    this.#arrivals.set(slot, arrival)
    this.count++
    if (kindOf(call) === 'Send') this.batches++
    this.characters += size
    return arrival
  }

  get(call: Call): Arrival {
    return this.#find(call) as Arrival
  }

  /** Frees the place of a call. Its repeats are still merged. */
  start(arrival: Arrival): void {
    if (arrival.size === 0) return
    this.count--
    if (kindOf(arrival.call) === 'Send') this.batches--
    this.characters -= arrival.size
    arrival.size = 0
  }

  finish(arrival: Arrival): void {
    this.start(arrival)
    this.#arrivals.delete(arrival.slot)
  }

  /** The oldest calls. */
  first(count: number): Call[] {
    const calls: Call[] = []
    for (const { call } of this.#arrivals.values()) if (calls.push(call) === count) break
    return calls
  }

  #find(call: Call): Arrival | undefined {
    if (this.#arrivals.size === 0) return undefined
    const arrival = this.#arrivals.get(call.sequence)
    if (arrival?.call.caller === call.caller) return arrival
    return this.#arrivals.get(longSlot(call))
  }
}

function longSlot({ caller, sequence }: Call): string {
  return `${caller}.${sequence}`
}
