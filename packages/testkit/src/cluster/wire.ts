import type { Link, LinkHandlers, Random } from '@troupe/actor'
import type { Trace } from './trace.ts'

/** The simulation services that a network needs. */
export interface NetworkHost {
  readonly trace: Trace
  readonly random: Random
  readonly now: number
  after(delayMs: number, happen: () => void): void
}

/** The network services that a connection needs. */
export interface WireHost {
  readonly world: NetworkHost
  /** Returns whether the direction `way` (see `wayOf`) is cut, or node `to` is paused. */
  isHeldUp(way: string, to: string): boolean
  /** Returns whether frames blocked in this direction must await a retransmission. */
  losesPackets(way: string): boolean
  /** Returns whether a fault refuses new connections in this direction. */
  isRefused(way: string): boolean
  /** Returns the bandwidth limit toward `to`, or Infinity. */
  bytesPerMs(way: string, to: string): number
  /** Returns the next frame's latency in this direction. */
  delayMs(way: string, random: Random): number
  random(way: string): Random
  carried(bytes: number): void
  /** Forgets a connection once both ends have closed. */
  over(wire: Wire): void
}

/**
 * A simulated TCP connection: each direction delivers in order, without loss or duplication. While a direction is cut,
 * everything waits, including connect and close notifications. Breaking the connection loses the frames in flight.
 */
export class Wire {
  readonly #host: WireHost
  readonly #near: WireEnd
  readonly #far: WireEnd
  readonly #there: Way
  readonly #back: Way

  constructor(host: WireHost, from: string, to: string) {
    this.#host = host
    this.#near = new WireEnd(this, from, to)
    this.#far = new WireEnd(this, to, from)
    this.#there = new Way(host, this.#far, from, to)
    this.#back = new Way(host, this.#near, to, from)
  }

  /** Starts connecting. `listener` is looked up when the request reaches the peer. */
  open(handlers: LinkHandlers, listener: () => ((link: Link) => void) | undefined): Link {
    this.#near.attach(handlers)
    this.#there.push(() => {
      const onLink = this.#host.isRefused(this.#there.name) ? undefined : listener()
      if (onLink === undefined) {
        this.#far.isClosed = true
        this.#back.push(() => this.#near.ended('connection refused'))
        return
      }
      onLink(this.#far)
      this.#back.push(() => this.#near.handlers?.onOpen())
    })
    return this.#near
  }

  touches(node: string): boolean {
    return this.#near.node === node || this.#far.node === node
  }

  /** Reschedules deliveries after a cut or bandwidth limit has ended. */
  resume(): void {
    this.#there.resume()
    this.#back.resume()
  }

  /** Blocks both directions until every `hold` has a matching `release`. */
  hold(): void {
    this.#there.holds++
    this.#back.holds++
  }

  release(): void {
    this.#there.holds--
    this.#back.holds--
    this.resume()
  }

  /** Closes the end at `node` without notifying the peer, whose frames are lost. The returned function notifies it. */
  halfOpen(node: string): () => void {
    this.hold()
    const end = this.#near.node === node ? this.#near : this.#far
    this.#host.world.after(0, () => end.ended('connection lost'))
    return () => {
      this.release()
      this.break('connection reset')
    }
  }

  /** Returns the bytes in flight from `end`. */
  underway(end: WireEnd): number {
    return this.#wayFrom(end).bytes
  }

  send(end: WireEnd, frame: Uint8Array): void {
    const other = this.#other(end)
    this.#wayFrom(end).push(() => {
      this.#host.carried(frame.length)
      this.#host.world.trace.note(`${this.#wayFrom(end).name} ${frame.length} B`, frame)
      other.handlers?.onFrame(frame)
      // A paused or unreachable sender gets its drain event later.
      const back = this.#wayFrom(other)
      if (back.isHeldUp) back.push(() => end.drained())
      else end.drained()
    }, frame.length)
  }

  /** Notifies the peer that `end` has closed, after all earlier frames. */
  closed(end: WireEnd, reason: string): void {
    const other = this.#other(end)
    this.#wayFrom(end).push(() => other.ended(reason))
    this.forgetIfClosed()
  }

  /** Drops the frames in flight, and closes each end once it is reachable. */
  break(reason: string): void {
    this.#there.clear()
    this.#back.clear()
    this.#there.push(() => this.#far.ended(reason))
    this.#back.push(() => this.#near.ended(reason))
  }

  /** Closes the dead node's end silently, and resets the peer's end. */
  died(node: string): void {
    for (const end of [this.#near, this.#far]) if (end.node === node) end.isClosed = true
    this.break('connection reset')
    this.forgetIfClosed()
  }

  forgetIfClosed(): void {
    if (this.#near.isClosed && this.#far.isClosed) this.#host.over(this)
  }

  #other(end: WireEnd): WireEnd {
    return end === this.#near ? this.#far : this.#near
  }

  #wayFrom(end: WireEnd): Way {
    return end === this.#near ? this.#there : this.#back
  }
}

interface Arrival {
  /** The earliest delivery time. Earlier frames can delay it. */
  readonly atMs: number
  readonly bytes: number
  readonly happen: () => void
}

/** Returns the key for one direction between two nodes. */
export function wayOf(from: string, to: string): string {
  return `${from} → ${to}`
}

/** One direction of a connection: a delivery queue with a timer for its head. */
class Way {
  readonly #host: WireHost
  readonly #end: WireEnd
  readonly name: string
  readonly #random: Random
  #arrivals: Arrival[] = []
  /** Incremented to invalidate the pending delivery timer. */
  #epoch = 0
  #isWaiting = false
  /** Whether a bandwidth limit applies to the next delivery. */
  #isLimited = false
  /** When a cut first dropped the frame at the head of the queue. */
  #lostAt: number | undefined
  #isConnected = false
  /** The number of faults blocking this specific connection. */
  holds = 0
  bytes = 0

  constructor(host: WireHost, end: WireEnd, from: string, to: string) {
    this.#host = host
    this.#end = end
    this.name = wayOf(from, to)
    this.#random = host.random(this.name)
  }

  push(happen: () => void, bytes = 0): void {
    const atMs = this.#host.world.now + this.#host.delayMs(this.name, this.#random)
    this.#arrivals.push({ atMs, bytes, happen })
    this.bytes += bytes
    if (this.#arrivals.length === 1) this.#await(atMs, bytes)
  }

  get isHeldUp(): boolean {
    return this.holds > 0 || this.#host.isHeldUp(this.name, this.#end.node)
  }

  clear(): void {
    this.#arrivals = []
    this.bytes = 0
    this.#epoch++
    this.#isWaiting = false
    this.#lostAt = undefined
  }

  resume(): void {
    const first = this.#arrivals[0]
    if (first === undefined || this.isHeldUp) return
    if (this.#isWaiting) {
      this.#isWaiting = false
      this.#await(this.#resumesAt + this.#host.delayMs(this.name, this.#random), first.bytes)
    } else if (this.#isLimited) {
      this.#epoch++
      this.#await(first.atMs, first.bytes)
    }
  }

  /** The next retransmission time. TCP's exponential backoff can double the length of an outage. */
  get #resumesAt(): number {
    const { now } = this.#host.world
    if (this.#lostAt === undefined) return now
    let timeoutMs = this.#isConnected ? RETRANSMIT_MS : CONNECT_RETRANSMIT_MS
    // An established connection first sends a tail loss probe, after about one timeout.
    let atMs = this.#lostAt + (this.#isConnected ? RETRANSMIT_MS : 0)
    for (; atMs < now; timeoutMs = Math.min(2 * timeoutMs, RETRANSMIT_MS_MAX)) atMs += timeoutMs
    return atMs
  }

  /** Schedules the next delivery for `atMs`, or later under a bandwidth limit. */
  #await(atMs: number, bytes: number): void {
    const epoch = this.#epoch
    const rate = this.#host.bytesPerMs(this.name, this.#end.node)
    this.#isLimited = rate !== Infinity
    const passingMs = this.#isLimited ? bytes / rate : 0
    this.#host.world.after(Math.max(passingMs, atMs - this.#host.world.now), () => {
      if (epoch === this.#epoch) this.#arrived()
    })
  }

  #arrived(): void {
    if (this.isHeldUp) {
      this.#isWaiting = true
      if (this.#host.losesPackets(this.name)) this.#lostAt ??= this.#host.world.now
      return
    }
    this.#lostAt = undefined
    this.#isConnected = true
    const arrival = this.#arrivals.shift()
    if (arrival === undefined) return
    this.bytes -= arrival.bytes
    const next = this.#arrivals[0]
    if (next !== undefined) this.#await(next.atMs, next.bytes)
    if (!this.#end.isClosed) arrival.happen()
  }
}

/** Linux's default TCP retransmission timeouts. */
const RETRANSMIT_MS = 200
const CONNECT_RETRANSMIT_MS = 1_000
const RETRANSMIT_MS_MAX = 120_000

class WireEnd implements Link {
  /** The node at this end. */
  readonly node: string
  readonly remote: string
  handlers: LinkHandlers | undefined
  isClosed = false
  readonly #wire: Wire

  constructor(wire: Wire, node: string, remote: string) {
    this.#wire = wire
    this.node = node
    this.remote = remote
  }

  attach(handlers: LinkHandlers): void {
    this.handlers = handlers
  }

  send(frame: Uint8Array): void {
    if (!this.isClosed) this.#wire.send(this, frame)
  }

  get bufferedBytes(): number {
    return this.#wire.underway(this)
  }

  drained(): void {
    if (!this.isClosed) this.handlers?.onDrain()
  }

  close(_code: number, reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#wire.closed(this, reason)
    this.handlers?.onClose(reason)
  }

  /** Closes this end after a remote close or broken connection. */
  ended(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#wire.forgetIfClosed()
    this.handlers?.onClose(reason)
  }
}
