import { type Call, kindOf } from '../record/protocol.ts'

/** A call from its arrival to the end of its method. */
export interface Arrival {
  /** With the reply address and deadline of its latest repeat. */
  call: Call
  readonly arrivedAt: number
  /** It was a retry when it arrived, so another owner may have run it. */
  readonly isRerun: boolean
  /** Zero once it has left the mailbox. */
  size: number
  previous: Arrival | undefined
  next: Arrival | undefined
}

/** Knows the calls that wait for an entity or run in it, so that their repeats take no place. Pure. */
export class Inbox {
  /** Calls that wait. */
  count = 0
  /** Those of them that are batches of sends. */
  batches = 0
  characters = 0
  #oldest: Arrival | undefined
  #newest: Arrival | undefined
  /** By `idOf`. First attempts that run in order need none, so it exists only while others are here. */
  #index: Map<string, Arrival> | undefined
  /** Arrivals that are retries, or have been repeated. */
  #retries = 0

  /** False if no other attempt of `repeat` is here. */
  merge(repeat: Call): boolean {
    const arrival = repeat.isRetry || this.#retries > 0 ? this.#find(repeat) : undefined
    if (arrival === undefined) return false
    // The first attempt can arrive after its retry.
    const { replyTo, deadline } = repeat.isRetry ? repeat : arrival.call
    if (!arrival.call.isRetry) this.#retries++
    arrival.call = { ...arrival.call, replyTo, deadline, isRetry: true }
    return true
  }

  add(call: Call, arrivedAt: number): Arrival {
    let size = call.args.length
    if (call.more !== undefined) for (const { args } of call.more) size += args.length
    const previous = this.#newest
    const arrival = { call, arrivedAt, isRerun: call.isRetry, size, previous, next: undefined }
    if (previous === undefined) this.#oldest = arrival
    else previous.next = arrival
    this.#newest = arrival
    this.#index?.set(idOf(call), arrival)
    if (call.isRetry) this.#retries++
    this.count++
    if (kindOf(call) === 'Send') this.batches++
    this.characters += size
    return arrival
  }

  get(call: Call): Arrival {
    return (this.#oldest?.call === call ? this.#oldest : this.#find(call)) as Arrival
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
    const { call, previous, next } = arrival
    this.start(arrival)
    if (previous === undefined) this.#oldest = next
    else previous.next = next
    if (next === undefined) this.#newest = previous
    else next.previous = previous
    arrival.previous = arrival.next = undefined
    if (call.isRetry) this.#retries--
    if (this.#retries === 0 && previous === undefined) this.#index = undefined
    else this.#index?.delete(idOf(call))
  }

  /** The oldest calls. */
  first(count: number): Call[] {
    const calls: Call[] = []
    for (let each = this.#oldest; each && calls.length < count; each = each.next)
      calls.push(each.call)
    return calls
  }

  #find(call: Call): Arrival | undefined {
    if (this.#oldest === undefined) return undefined
    if (this.#index === undefined) {
      this.#index = new Map()
      for (let each: Arrival | undefined = this.#oldest; each; each = each.next)
        this.#index.set(idOf(each.call), each)
    }
    return this.#index.get(idOf(call))
  }
}

function idOf({ caller, sequence }: Call): string {
  return `${caller}.${sequence}`
}
