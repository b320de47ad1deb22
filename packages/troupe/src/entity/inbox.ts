import { type Call, isFromClient, kindOf } from '../record/protocol.ts'

/** A call from its arrival to the end of its method. */
export interface Arrival {
  /** The call, with the reply address and deadline of its latest retry. */
  call: Call
  readonly arrivedAt: number
  /** The arrival time on the monotonic clock. */
  readonly queuedAt: number
  /** When the client stops waiting, on the monotonic clock. */
  expiresAt: number
  hasHungUp: boolean
  checked: (() => readonly unknown[]) | undefined
  /** Whether the call arrived at an empty inbox and has not started, so it waits behind no other call. */
  isFirst: boolean
  readonly bytes: number
  /** Whether the call arrived as a retry, so another node may have run it. */
  readonly isRerun: boolean
  /** The length of the encoded arguments, or 0 once the call has started. */
  size: number
  previous: Arrival | undefined
  next: Arrival | undefined
}

/** Tracks an entity's waiting and running calls, and merges each retry into its original call. Does no I/O. */
export class Inbox {
  count = 0
  batches = 0
  characters = 0
  /** Whether the app's `setup` has called the entity. If so, `setup` may be waiting for the entity's reminders. */
  isCalledBySetup = false
  #oldest: Arrival | undefined
  #newest: Arrival | undefined
  /** The arrivals by call id. Built lazily, because calls that run in order without retries need no lookup. */
  #index: Map<string, Arrival> | undefined
  #retries = 0

  #total: Total

  constructor(total: Total) {
    this.#total = total
  }

  get isEmpty(): boolean {
    return this.#oldest === undefined
  }

  get hasRetries(): boolean {
    return this.#retries > 0
  }

  get bytes(): number {
    return this.characters + this.count * ARRIVAL_BYTES
  }

  waitedMs(now: number): number {
    return this.count === 0 ? 0 : now - (this.#oldest as Arrival).queuedAt
  }

  /** Merges `repeat` into a waiting or running attempt of the same call. Returns whether such an attempt exists. */
  merge(repeat: Call, queuedAt: number): boolean {
    const arrival = repeat.isRetry || this.#retries > 0 ? this.find(repeat) : undefined
    if (arrival === undefined) return false
    // Reply to the retry rather than to the original attempt, whichever arrived first.
    const { replyTo, deadline } = repeat.isRetry ? repeat : arrival.call
    if (repeat.isRetry) arrival.expiresAt = expiryOf(repeat, queuedAt)
    if (!arrival.call.isRetry) this.#retries++
    arrival.call = { ...arrival.call, replyTo, deadline, isRetry: true }
    return true
  }

  add(call: Call, arrivedAt: number, queuedAt: number): Arrival {
    if (call.isSetup === true) this.isCalledBySetup = true
    let size = call.args.length
    if (call.more !== undefined) for (const { args } of call.more) size += args.length
    const previous = this.#newest
    const arrival = {
      call,
      arrivedAt,
      queuedAt,
      expiresAt: expiryOf(call, queuedAt),
      hasHungUp: false,
      checked: undefined,
      isFirst: previous === undefined,
      bytes: size + ARRIVAL_BYTES,
      isRerun: call.isRetry,
      size,
      previous,
      next: undefined,
    }
    if (previous === undefined) this.#oldest = arrival
    else previous.next = arrival
    this.#newest = arrival
    this.#index?.set(idOf(call), arrival)
    if (call.isRetry) this.#retries++
    this.count++
    if (kindOf(call) === 'Send') this.batches++
    this.characters += size
    this.#total.calls++
    if (arrival.isFirst) this.#total.firsts++
    this.#total.bytes += arrival.bytes
    return arrival
  }

  get(call: Call): Arrival {
    return (this.#oldest?.call === call ? this.#oldest : this.find(call)) as Arrival
  }

  /** Marks a call as started, so that it stops counting toward the mailbox capacity. Retries still merge into it. */
  start(arrival: Arrival): void {
    if (arrival.size === 0) return
    if (arrival.isFirst) this.#total.firsts--
    arrival.isFirst = false
    this.count--
    if (kindOf(arrival.call) === 'Send') this.batches--
    this.characters -= arrival.size
    arrival.size = 0
  }

  finish(arrival: Arrival): void {
    const { call, previous, next } = arrival
    this.start(arrival)
    this.#total.calls--
    this.#total.bytes -= arrival.bytes
    if (previous === undefined) this.#oldest = next
    else previous.next = next
    if (next === undefined) this.#newest = previous
    else next.previous = previous
    arrival.previous = arrival.next = undefined
    if (call.isRetry) this.#retries--
    if (this.#retries === 0 && previous === undefined) this.#index = undefined
    else this.#index?.delete(idOf(call))
  }

  close(): void {
    for (let each = this.#oldest; each; each = each.next) {
      // Mutate the call rather than a copy, because sharding forwards this same object to the entity's next owner.
      interrupt(each.call)
      this.#total.calls--
      this.#total.bytes -= each.bytes
      if (each.isFirst) this.#total.firsts--
    }
    this.#total = { calls: 0, firsts: 0, bytes: 0 }
  }

  first(count: number): Call[] {
    const calls: Call[] = []
    for (let each = this.#oldest; each && calls.length < count; each = each.next)
      calls.push(each.call)
    return calls
  }

  find(call: CallId): Arrival | undefined {
    if (this.#oldest === undefined) return undefined
    if (this.#index === undefined) {
      this.#index = new Map()
      for (let each: Arrival | undefined = this.#oldest; each; each = each.next)
        this.#index.set(idOf(each.call), each)
    }
    return this.#index.get(idOf(call))
  }
}

type CallId = Pick<Call, 'caller' | 'sequence'>

/** A node's totals of unfinished calls, both waiting and running. */
export interface Total {
  calls: number
  /** The number of unstarted calls that arrived at an empty inbox. */
  firsts: number
  /** The estimated memory of pending requests, such as incoming calls, outgoing calls and store reads. */
  bytes: number
}

export function interrupt(call: Call): void {
  if (isFromClient(call)) Object.assign(call, { isInterrupted: true })
}

function expiryOf({ leftMs = Infinity }: Call, now: number): number {
  return now + leftMs
}

function idOf({ caller, sequence }: CallId): string {
  return `${caller}.${sequence}`
}

/** An unfinished call's memory besides its arguments. */
const ARRIVAL_BYTES = 1_024
