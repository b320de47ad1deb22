import type { Link, LinkHandlers, Listener, Network } from '@troupe/actor'
import { EMPTY_PARTITION, warnOfEmptyCheck } from '../empty-checks.ts'
import type { MessageLog } from './message-log.ts'
import { type NetworkHost, wayOf, Wire, type WireHost } from './wire.ts'
import { outOfRange } from '@troupe/actor/spi'

/** How long frames take: at least `minMs`, and on average `meanExtraMs` more (exponentially distributed). */
export interface Delay {
  /** The minimum latency, in virtual milliseconds. */
  readonly minMs: number
  /** The mean additional random latency, in virtual milliseconds. */
  readonly meanExtraMs: number
  /**
   * The packet loss rate, from 0 to below 1; default 0. As in TCP, lost packets are retransmitted, which delays later
   * frames but loses none.
   */
  readonly loss?: number
}

/** A node or its name. */
export type NodeName = string | { readonly name: string }

/** Undoes one fault. Does nothing if repeated, or after `heal()`. */
export type Undo = () => void

/** The settings that a network's world and cluster choose after its construction. */
interface Setup {
  /** Whether a link that was cut resumes only with its next TCP retransmission. */
  retransmits: boolean
  /** Knows the test's nodes, and receives the warnings about faults that have no effect. */
  log?: MessageLog
}

export let setupOf: (network: SimulatedNetwork) => Setup

/**
 * The network between simulated nodes. Like TCP, an open link carries the real frames in order, without loss or
 * duplication. Faults can delay frames, break a link and lose its frames in flight, or cut it so that frames wait until
 * it heals.
 *
 * Lasting faults return an undo function; `heal()` undoes them all.
 */
export class SimulatedNetwork {
  readonly #setup: Setup
  /** The names passed to `portOf`, including hosts outside the cluster. */
  readonly #hosts = new Set<string>()
  readonly #world: NetworkHost
  readonly #host: WireHost
  readonly #listeners = new Map<string, { readonly onLink: (link: Link) => void }>()
  readonly #wires = new Set<Wire>()
  readonly #paused = new Set<string>()
  /** The undo functions of active faults, except cuts and delays. */
  readonly #open = new Set<Undo>()
  #cuts = new Counted()
  #refused = new Counted()
  /** Bandwidth limits on link directions and receiving nodes. The lowest applicable limit wins. */
  readonly #limits = new Set<{ readonly places: readonly string[]; readonly bytesPerMs: number }>()
  #slow = new Map<string, Delay>()
  #delay: Delay = DEFAULT_DELAY
  #bytes = 0
  #frames = 0
  #faultCount = 0

  static {
    setupOf = (network) => network.#setup
  }

  constructor(world: NetworkHost, retransmits = false) {
    this.#world = world
    this.#setup = { retransmits }
    const random = world.random.fork('network')
    this.#host = {
      world,
      isHeldUp: (way, to) => this.#cuts.has(way) || this.#paused.has(to),
      losesPackets: (way) => this.#setup.retransmits && this.#cuts.has(way),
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
      // Each link direction has its own random stream, so a fault cannot change other links' delays.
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

  /** Blocks traffic between the groups, in both directions. Traffic within a group continues. */
  partition(...groups: readonly (readonly NodeName[])[]): Undo {
    const names = groups.map((group) => group.map((node) => this.#nameOf(node)))
    const text = names.map((group) => group.join()).join(' | ')
    const cuts: string[] = []
    for (const [i, group] of names.entries()) {
      for (const other of names.slice(i + 1)) {
        for (const a of group) for (const b of other) cuts.push(wayOf(a, b), wayOf(b, a))
      }
    }
    // Do not warn in single-node clusters, where generated fault plans may contain empty partitions.
    if (cuts.length === 0 && this.#setup.log?.nodeNames.size !== 1)
      warnOfEmptyCheck(EMPTY_PARTITION, this.#setup.log)
    return this.#cut(cuts, `partition ${text}`)
  }

  /** Cuts `node` off from `others`, in both directions. */
  isolate(node: NodeName, others: readonly NodeName[]): Undo {
    return this.partition(
      [node],
      others.filter((each) => this.#nameOf(each) !== this.#nameOf(node)),
    )
  }

  /** Blocks traffic from `from` to `to`, but not the reverse. */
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

  /** Partitions `left` from `right`. Nodes in neither group still reach both. */
  bridge(left: readonly NodeName[], right: readonly NodeName[]): Undo {
    return this.partition(left, right)
  }

  /**
   * Stalls the open links between two nodes in both directions, as during TCP retransmission. New links are unaffected.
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
   * Closes the links between two nodes only on node `at`. Frames from `unaware` are lost, and it notices only when the
   * fault is undone.
   */
  halfOpen(at: NodeName, unaware: NodeName): Undo {
    const text = `half-open ${this.#nameOf(at)} – ${this.#nameOf(unaware)}`
    const undos = this.#between(at, unaware).map((wire) => wire.halfOpen(this.#nameOf(at)))
    return this.#undoing(text, () => {
      for (const undo of undos) undo()
    })
  }

  /** Refuses new connections from `from` to `to`. Open links are unaffected. */
  refuse(from: NodeName, to: NodeName): Undo {
    const way = wayOf(this.#nameOf(from), this.#nameOf(to))
    const refused = this.#refused
    refused.add(way)
    return this.#undoing(`refuse ${way}`, () => refused.remove(way))
  }

  /** Limits each link between two nodes to `bytesPerSecond` per direction. */
  limitBandwidth(bytesPerSecond: number, a: NodeName, b: NodeName): Undo {
    const ways = [wayOf(this.#nameOf(a), this.#nameOf(b)), wayOf(this.#nameOf(b), this.#nameOf(a))]
    return this.#limit(ways, bytesPerSecond, `limit ${this.#nameOf(a)} – ${this.#nameOf(b)}`)
  }

  /** Limits how fast `node` reads from each link, so that senders' buffers fill. */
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
    if (!this.#hosts.has(node)) this.#setup.log?.checkNode(node)
    return node
  }

  #between(a: NodeName, b: NodeName): readonly Wire[] {
    return [...this.#wires].filter(
      (wire) => wire.touches(this.#nameOf(a)) && wire.touches(this.#nameOf(b)),
    )
  }

  /** Records a fault, and returns its undo function, which `heal()` also calls. */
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

  /** Breaks every link between two nodes, or all links. Frames in flight are lost. */
  breakLinks(a?: NodeName, b?: NodeName): void {
    const names = [a, b].flatMap((each) => (each === undefined ? [] : [this.#nameOf(each)]))
    this.#faultCount++
    this.#world.trace.note(`break links ${names.join(' – ')}`)
    for (const wire of this.#wires) {
      if (names.every((name) => wire.touches(name))) wire.break('connection reset')
    }
  }

  /** Sets the network-wide latency. Default: 0.5 ms, plus 0.5 ms on average. */
  delay(delay: Delay): void
  /** Sets the latency between two nodes, in both directions. */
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

  /** Undoes all faults, so that held frames can arrive. */
  heal(): void {
    this.#world.trace.note('heal')
    for (const undo of this.#open) undo()
    this.#cuts = new Counted()
    this.#slow = new Map()
    this.#delay = DEFAULT_DELAY
    for (const wire of this.#wires) wire.resume()
  }

  /** Returns whether a partition or cut blocks frames from `from` to `to`. */
  isCut(from: NodeName, to: NodeName): boolean {
    return this.#cuts.has(wayOf(this.#nameOf(from), this.#nameOf(to)))
  }

  /** A counter that each fault except a delay increments. @internal */
  get faultCount(): number {
    return this.#faultCount
  }

  /** True when no fault other than a delay can affect traffic between `nodes`. @internal */
  connects(nodes: readonly NodeName[]): boolean {
    if (this.#open.size > 0 || this.#paused.size > 0) return false
    return nodes.every((from) => nodes.every((to) => !this.isCut(from, to)))
  }

  /** Returns a node's network interface. `isUp` reports whether its process still runs. */
  portOf(node: string, isUp: () => boolean): Network {
    this.#hosts.add(node)
    return {
      listen: (host, port, onLink) => Promise.resolve(this.#listen(host, port, onLink)),
      connect: (host, port, handlers) =>
        isUp() ? this.#connect(node, host, port, handlers) : NO_LINK,
      // A simulation has no attackers, so authenticating frames would only cost time.
      isPrivate: true,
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

  /** Holds incoming frames while a node is paused, and releases them afterward. */
  nodePaused(node: string, isPaused: boolean): void {
    this.#faultCount++
    if (isPaused) this.#paused.add(node)
    else if (this.#paused.delete(node)) for (const wire of this.#wires) wire.resume()
  }

  /** Removes a dead node's listeners and resets its links. */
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

/** The simulated TCP delay for a packet's first retransmission. Further ones take `RESEND_MS_MAX`. */
const RESEND_MS = 200
const RESEND_MS_MAX = 400
const DEFAULT_DELAY: Delay = { minMs: 0.5, meanExtraMs: 0.5 }

/** The inert link returned when a dead process connects. */
const NO_LINK: Link = {
  remote: 'nobody',
  bufferedBytes: 0,
  attach: () => {},
  send: () => {},
  close: () => {},
}
