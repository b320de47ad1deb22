import type { Link, LinkHandlers, Random } from '@troupe/actor'
import type { Trace } from './trace.ts'

/** What a network needs of its world. */
export interface NetworkHost {
  readonly trace: Trace
  readonly random: Random
  readonly now: number
  after(delayMs: number, happen: () => void): void
}

/** What wires need of the network they belong to. */
export interface WireHost {
  readonly world: NetworkHost
  /** Whether nothing arrives at `to` on the way: it is cut, or `to` stands still. `way`: see `wayOf`. */
  isHeldUp(way: string, to: string): boolean
  /** Whether what waits on the way was dropped, and arrives only with a later retransmission. */
  losesPackets(way: string): boolean
  /** Whether requests to connect on that way are turned away, although somebody listens. */
  isRefused(way: string): boolean
  /** How many bytes arrive at `to` on the way in one millisecond at most; Infinity where nothing limits them. */
  bytesPerMs(way: string, to: string): number
  /** How long the next frame takes on that way, in milliseconds. */
  delayMs(way: string, random: Random): number
  random(way: string): Random
  carried(bytes: number): void
  /** Both ends are closed: the wire is of no further interest. */
  over(wire: Wire): void
}

/**
 * One connection between two nodes, as TCP would have it: two ways, each in order, on which nothing is
 * lost or doubled. While a way is cut everything on it waits, also the request to connect and the news
 * that the other end has closed; afterwards it goes on. A wire that breaks loses what was on it.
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

  /** The dialled end connects; `listener` is asked for when the request has arrived. */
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

  /** Goes on with what waited behind a cut, or faster where it was slowed down. */
  resume(): void {
    this.#there.resume()
    this.#back.resume()
  }

  /** From now on nothing arrives at either end, until it is released as often as it was held. */
  hold(): void {
    this.#there.holds++
    this.#back.holds++
  }

  release(): void {
    this.#there.holds--
    this.#back.holds--
    this.resume()
  }

  /**
   * The end at `node` loses its connection; the other end hears nothing of it, and what it sends
   * arrives nowhere. Returns how to have it find out.
   */
  halfOpen(node: string): () => void {
    this.hold()
    const end = this.#near.node === node ? this.#near : this.#far
    this.#host.world.after(0, () => end.ended('connection lost'))
    return () => {
      this.release()
      this.break('connection reset')
    }
  }

  /** Bytes handed over at `end` that have not arrived. */
  underway(end: WireEnd): number {
    return this.#wayFrom(end).bytes
  }

  send(end: WireEnd, frame: Uint8Array): void {
    const other = this.#other(end)
    this.#wayFrom(end).push(() => {
      this.#host.carried(frame.length)
      this.#host.world.trace.note(`${this.#wayFrom(end).name} ${frame.length} B`, frame)
      other.handlers?.onFrame(frame)
      // A sender that stands still, or cannot be reached, learns later that there is room again.
      const back = this.#wayFrom(other)
      if (back.isHeldUp) back.push(() => end.drained())
      else end.drained()
    }, frame.length)
  }

  /** One end hangs up: the other hears of it after all that was sent before. */
  closed(end: WireEnd, reason: string): void {
    const other = this.#other(end)
    this.#wayFrom(end).push(() => other.ended(reason))
    this.forgetIfClosed()
  }

  /** What is on the wire is lost, and both ends hear of it, each as soon as it can be reached. */
  break(reason: string): void {
    this.#there.clear()
    this.#back.clear()
    this.#there.push(() => this.#far.ended(reason))
    this.#back.push(() => this.#near.ended(reason))
  }

  /** The process at one end is gone: it hears of nothing, and the other end of a broken wire. */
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
  /** Not before this, and not before those in front of it. */
  readonly atMs: number
  readonly bytes: number
  readonly happen: () => void
}

/** The name of the way from one node to another. */
export function wayOf(from: string, to: string): string {
  return `${from} → ${to}`
}

/** One direction of a wire: arrivals in order, one timer for the first of them. */
class Way {
  readonly #host: WireHost
  readonly #end: WireEnd
  readonly name: string
  readonly #random: Random
  #arrivals: Arrival[] = []
  /** Counts how often the way was cleared: a timer from before has nothing left to do. */
  #epoch = 0
  #isWaiting = false
  /** Whether the first arrival was slowed down by a limit of bytes. */
  #isLimited = false
  /** When the first arrival was first dropped by a cut. */
  #lostAt: number | undefined
  #isConnected = false
  /** How many faults hold up this way of this wire alone. */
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

  /** TCP doubles the time between retransmissions, so a link can stay silent for as long again as its cut lasted. */
  get #resumesAt(): number {
    const { now } = this.#host.world
    if (this.#lostAt === undefined) return now
    let timeoutMs = this.#isConnected ? RETRANSMIT_MS : CONNECT_RETRANSMIT_MS
    // An open connection first sends a loss probe, after about the same time.
    let atMs = this.#lostAt + (this.#isConnected ? RETRANSMIT_MS : 0)
    for (; atMs < now; timeoutMs = Math.min(2 * timeoutMs, RETRANSMIT_MS_MAX)) atMs += timeoutMs
    return atMs
  }

  /** Waits for the first arrival, due at `atMs`, or later when its bytes take longer to pass. */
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

/** The defaults of Linux. */
const RETRANSMIT_MS = 200
const CONNECT_RETRANSMIT_MS = 1_000
const RETRANSMIT_MS_MAX = 120_000

class WireEnd implements Link {
  /** Whose end it is. */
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

  /** The other end has closed, or the wire is broken. */
  ended(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#wire.forgetIfClosed()
    this.handlers?.onClose(reason)
  }
}
