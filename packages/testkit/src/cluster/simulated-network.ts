import type { Link, LinkHandlers, Listener, Network } from '@troupe/actor'
import { EMPTY_PARTITION, warnOfEmptyCheck } from '../empty-checks.ts'
import type { MessageLog } from './message-log.ts'
import { type NetworkHost, wayOf, Wire, type WireHost } from './wire.ts'
import { outOfRange } from '@troupe/actor/spi'

/** How long frames take: at least `minMs`, and on average `meanExtraMs` more (exponentially distributed). */
export interface Delay {
  /** The shortest way there is, in virtual milliseconds. */
  readonly minMs: number
  /** The mean of what chance adds, in virtual milliseconds. */
  readonly meanExtraMs: number
  /**
   * The share of packets that the net loses, from 0 to below 1; default 0. Links lose nothing: as with
   * TCP, a lost packet is sent again, and what is behind it waits.
   */
  readonly loss?: number
}

/** A node by its name, or by anything that has one. */
export type NodeName = string | { readonly name: string }

/** Takes back one fault. Taking it back twice, or after `heal()`, does nothing. */
export type Undo = () => void

/**
 * The wires between simulated nodes. They carry the real frames, each direction in order, like TCP:
 * nothing is lost or doubled on a link that lives. What can go wrong is delay, a link that breaks with
 * all that was under way on it, and a cut, behind which everything waits until it is healed.
 *
 * Every fault returns how to take it back; `heal()` takes back all of them.
 */
export class SimulatedNetwork {
  /** Whether a link that was cut resumes only with its next TCP retransmission. @internal */
  retransmits: boolean
  /** Knows the nodes of the test, and gets the warnings about faults that have no effect. @internal */
  log: MessageLog | undefined
  /** The names that have got a port. Some are no cluster nodes. */
  readonly #hosts = new Set<string>()
  readonly #world: NetworkHost
  readonly #host: WireHost
  readonly #listeners = new Map<string, { readonly onLink: (link: Link) => void }>()
  readonly #wires = new Set<Wire>()
  readonly #paused = new Set<string>()
  /** How to end the faults that go on, apart from cuts and delays. */
  readonly #open = new Set<Undo>()
  #cuts = new Counted()
  #refused = new Counted()
  /** Limits in bytes per millisecond, of ways and of readers; the lowest of one place counts. */
  readonly #limits = new Set<{ readonly places: readonly string[]; readonly bytesPerMs: number }>()
  #slow = new Map<string, Delay>()
  #delay: Delay = DEFAULT_DELAY
  #bytes = 0
  #frames = 0
  #faultCount = 0

  constructor(world: NetworkHost, retransmits = false) {
    this.#world = world
    this.retransmits = retransmits
    const random = world.random.fork('network')
    this.#host = {
      world,
      isHeldUp: (way, to) => this.#cuts.has(way) || this.#paused.has(to),
      losesPackets: (way) => this.retransmits && this.#cuts.has(way),
      isRefused: (way) => this.#refused.has(way),
      bytesPerMs: (way, to) => {
        let lowest = Infinity
        for (const { places, bytesPerMs } of this.#limits) {
          if (places.includes(way) || places.includes(to)) lowest = Math.min(lowest, bytesPerMs)
        }
        return lowest
      },
      delayMs: (way, draws) => {
        const { minMs, meanExtraMs, loss = 0 } = this.#slow.get(way) ?? this.#delay
        let delayMs = minMs - Math.log(1 - draws.next()) * meanExtraMs
        for (let again = RESEND_MS; loss > 0 && draws.next() < loss; again = RESEND_MS_MAX) {
          delayMs += again
        }
        return delayMs
      },
      // Each way of each wire draws for itself: a fault on one leaves the delays of all others alone.
      random: (way) => random.fork(way),
      carried: (bytes) => {
        this.#bytes += bytes
        this.#frames++
      },
      over: (wire) => void this.#wires.delete(wire),
    }
  }

  /** Bytes of all frames that have arrived. */
  get bytes(): number {
    return this.#bytes
  }

  /** How many frames have arrived. */
  get frames(): number {
    return this.#frames
  }

  /** Cuts all ways between the groups, in both directions; ways inside a group stay. */
  partition(...groups: readonly (readonly NodeName[])[]): Undo {
    const names = groups.map((group) => group.map((node) => this.#nameOf(node)))
    const text = names.map((group) => group.join()).join(' | ')
    const cuts: string[] = []
    for (const [i, group] of names.entries()) {
      for (const other of names.slice(i + 1)) {
        for (const a of group) for (const b of other) cuts.push(wayOf(a, b), wayOf(b, a))
      }
    }
    // A fault plan also draws partitions for a single node.
    if (cuts.length === 0 && this.log?.nodeNames.size !== 1)
      warnOfEmptyCheck(EMPTY_PARTITION, this.log)
    return this.#cut(cuts, `partition ${text}`)
  }

  /** Cuts one node off from all that the world knows by then, in both directions. */
  isolate(node: NodeName, others: readonly NodeName[]): Undo {
    return this.partition(
      [node],
      others.filter((each) => this.#nameOf(each) !== this.#nameOf(node)),
    )
  }

  /** Cuts the way from `from` to `to`, and leaves the way back alone. */
  cutOneWay(from: NodeName, to: NodeName): Undo {
    return this.#cut(
      [wayOf(this.#nameOf(from), this.#nameOf(to))],
      `cut ${this.#nameOf(from)} → ${this.#nameOf(to)}`,
    )
  }

  #cut(cuts: readonly string[], text: string): Undo {
    this.#faultCount++
    this.#world.trace.note(text)
    const counted = this.#cuts
    for (const each of cuts) counted.add(each)
    let isUndone = false
    return () => {
      if (isUndone) return
      isUndone = true
      this.#world.trace.note(`heal ${text}`)
      for (const each of cuts) counted.remove(each)
      for (const wire of this.#wires) wire.resume()
    }
  }

  /** A and C see the bridge, and the bridge sees both, but A and C do not see each other. */
  bridge(left: readonly NodeName[], right: readonly NodeName[]): Undo {
    return this.partition(left, right)
  }

  /**
   * The links that are open between two nodes stand still, in both directions, as TCP does while it
   * sends again what was lost. Links that are opened meanwhile are not touched.
   */
  stall(a: NodeName, b: NodeName): Undo {
    const text = `stall ${this.#nameOf(a)} – ${this.#nameOf(b)}`
    const wires = this.#between(a, b)
    for (const wire of wires) wire.hold()
    return this.#undoing(text, () => {
      for (const wire of wires) wire.release()
    })
  }

  /**
   * The links between two nodes are closed at `at`, and `unaware` is not told: what it sends arrives
   * nowhere. It learns that they are broken when the fault is taken back.
   */
  halfOpen(at: NodeName, unaware: NodeName): Undo {
    const text = `half-open ${this.#nameOf(at)} – ${this.#nameOf(unaware)}`
    const undos = this.#between(at, unaware).map((wire) => wire.halfOpen(this.#nameOf(at)))
    return this.#undoing(text, () => {
      for (const undo of undos) undo()
    })
  }

  /** Requests of `from` to connect to `to` are refused; links that are open stay. */
  refuse(from: NodeName, to: NodeName): Undo {
    const way = wayOf(this.#nameOf(from), this.#nameOf(to))
    const refused = this.#refused
    refused.add(way)
    return this.#undoing(`refuse ${way}`, () => refused.remove(way))
  }

  /** Each link between two nodes carries at most so many bytes a second in each direction. */
  limitBandwidth(bytesPerSecond: number, a: NodeName, b: NodeName): Undo {
    const ways = [wayOf(this.#nameOf(a), this.#nameOf(b)), wayOf(this.#nameOf(b), this.#nameOf(a))]
    return this.#limit(ways, bytesPerSecond, `limit ${this.#nameOf(a)} – ${this.#nameOf(b)}`)
  }

  /** The node takes at most so many bytes a second from each of its links: senders find their buffers full. */
  slowReader(bytesPerSecond: number, node: NodeName): Undo {
    return this.#limit([this.#nameOf(node)], bytesPerSecond, `slow reader ${this.#nameOf(node)}`)
  }

  #limit(places: readonly string[], bytesPerSecond: number, text: string): Undo {
    if (!(bytesPerSecond > 0)) {
      throw outOfRange(`a limit must be > 0 bytes a second, got ${bytesPerSecond}`)
    }
    const limit = { places, bytesPerMs: bytesPerSecond / 1_000 }
    this.#limits.add(limit)
    return this.#undoing(`${text} ${Math.round(bytesPerSecond)} B/s`, () => {
      this.#limits.delete(limit)
    })
  }

  #nameOf(node: NodeName): string {
    if (typeof node !== 'string') return node.name
    if (!this.#hosts.has(node)) this.log?.checkNode(node)
    return node
  }

  #between(a: NodeName, b: NodeName): readonly Wire[] {
    return [...this.#wires].filter(
      (wire) => wire.touches(this.#nameOf(a)) && wire.touches(this.#nameOf(b)),
    )
  }

  /** Notes a fault that begins; the first call of the result, or `heal()`, ends it. */
  #undoing(text: string, end: () => void): Undo {
    this.#faultCount++
    this.#world.trace.note(text)
    const undo = (): void => {
      if (!this.#open.delete(undo)) return
      this.#world.trace.note(`heal ${text}`)
      end()
      for (const wire of this.#wires) wire.resume()
    }
    this.#open.add(undo)
    return undo
  }

  /** Breaks every link between two nodes, or all links; what was under way on them is lost. */
  breakLinks(a?: NodeName, b?: NodeName): void {
    const names = [a, b].flatMap((each) => (each === undefined ? [] : [this.#nameOf(each)]))
    this.#faultCount++
    this.#world.trace.note(`break links ${names.join(' – ')}`)
    for (const wire of this.#wires) {
      if (names.every((name) => wire.touches(name))) wire.break('connection reset')
    }
  }

  /** Delays of all ways from now on; default 0.5 ms and 0.5 ms more on average. */
  delay(delay: Delay): void
  /** Delays between two nodes only, in both directions. */
  delay(delay: Delay, a: NodeName, b: NodeName): Undo
  delay(delay: Delay, a?: NodeName, b?: NodeName): Undo {
    const { minMs, meanExtraMs } = delay
    if (a === undefined || b === undefined) {
      this.#world.trace.note(`delay ${minMs} + ${meanExtraMs} ms`)
      this.#delay = delay
      return () => {}
    }
    this.#world.trace.note(
      `delay ${this.#nameOf(a)} – ${this.#nameOf(b)} ${minMs} + ${meanExtraMs} ms`,
    )
    const ways = [wayOf(this.#nameOf(a), this.#nameOf(b)), wayOf(this.#nameOf(b), this.#nameOf(a))]
    for (const each of ways) this.#slow.set(each, delay)
    return () => {
      for (const each of ways) if (this.#slow.get(each) === delay) this.#slow.delete(each)
    }
  }

  /** Takes back all faults. What waited arrives now. */
  heal(): void {
    this.#world.trace.note('heal')
    for (const undo of this.#open) undo()
    this.#cuts = new Counted()
    this.#slow = new Map()
    this.#delay = DEFAULT_DELAY
    for (const wire of this.#wires) wire.resume()
  }

  /** True while frames from `from` to `to` are held up. */
  isCut(from: NodeName, to: NodeName): boolean {
    return this.#cuts.has(wayOf(this.#nameOf(from), this.#nameOf(to)))
  }

  /** Grows with each fault other than a delay. @internal */
  get faultCount(): number {
    return this.#faultCount
  }

  /** True when no fault other than a delay can affect traffic between `nodes`. @internal */
  connects(nodes: readonly NodeName[]): boolean {
    if (this.#open.size > 0 || this.#paused.size > 0) return false
    return nodes.every((from) => nodes.every((to) => !this.isCut(from, to)))
  }

  /** What the processes of one node see; `isUp` tells whether the process still runs. */
  portOf(node: string, isUp: () => boolean): Network {
    this.#hosts.add(node)
    return {
      listen: (host, port, onLink) => Promise.resolve(this.#listen(host, port, onLink)),
      connect: (host, port, handlers) =>
        isUp() ? this.#connect(node, host, port, handlers) : NO_LINK,
    }
  }

  #listen(host: string, port: number, onLink: (link: Link) => void): Listener {
    const address = `${host}:${port}`
    const listener = { onLink }
    this.#listeners.set(address, listener)
    return {
      host,
      port,
      close: () => {
        if (this.#listeners.get(address) === listener) this.#listeners.delete(address)
        return Promise.resolve()
      },
    }
  }

  #connect(from: string, host: string, port: number, handlers: LinkHandlers): Link {
    const wire = new Wire(this.#host, from, host)
    this.#wires.add(wire)
    return wire.open(handlers, () => this.#listeners.get(`${host}:${port}`)?.onLink)
  }

  /** The process of `node` stands still, or goes on: what arrives there waits meanwhile. */
  nodePaused(node: string, isPaused: boolean): void {
    this.#faultCount++
    if (isPaused) this.#paused.add(node)
    else if (this.#paused.delete(node)) for (const wire of this.#wires) wire.resume()
  }

  /** The process of `node` is gone: nobody listens there, and the other ends of its links notice. */
  nodeDied(node: string): void {
    this.#paused.delete(node)
    for (const address of this.#listeners.keys()) {
      if (address.startsWith(`${node}:`)) this.#listeners.delete(address)
    }
    for (const wire of this.#wires) if (wire.touches(node)) wire.died(node)
  }
}

/** A set whose members have to be removed as often as they were added. */
class Counted {
  readonly #counts = new Map<string, number>()

  has(key: string): boolean {
    return this.#counts.size > 0 && this.#counts.has(key)
  }

  add(key: string): void {
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1)
  }

  remove(key: string): void {
    const count = (this.#counts.get(key) ?? 0) - 1
    if (count > 0) this.#counts.set(key, count)
    else this.#counts.delete(key)
  }
}

/** When TCP sends again what nobody has acknowledged; later packets tell it soon what else is missing. */
const RESEND_MS = 200
const RESEND_MS_MAX = 400
const DEFAULT_DELAY: Delay = { minMs: 0.5, meanExtraMs: 0.5 }

/** What a process that is gone gets when it dials. */
const NO_LINK: Link = {
  remote: 'nobody',
  bufferedBytes: 0,
  attach: () => {},
  send: () => {},
  close: () => {},
}
