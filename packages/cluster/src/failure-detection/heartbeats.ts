import { textHash } from '../membership/digest.ts'
import { compareText, nodeKey, nodeOfKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { FailureDetector, type FailureDetectorSettings } from './failure-detector.ts'

export interface HeartbeatSettings extends FailureDetectorSettings {
  readonly monitoredBy: number
}

/**
 * Whom this node sends heartbeats to, and what it makes of their answers.
 *
 * Nodes stand in a ring in the order of a hash, and each watches the next few: everybody is watched
 * by as many, however large the cluster. Unreachable ones on the way are watched in addition, so that
 * they are noticed when they return and their neighbours are not left alone.
 *
 * One loop runs everything here, so a pause of our own looks like silence of all others. The monitor
 * knows when its tick should have come, and takes that much off everybody's silence.
 */
export class Heartbeats {
  readonly #self: UniqueAddress
  readonly #settings: HeartbeatSettings
  readonly #watched = new Map<string, Watched>()
  readonly #suspected = new Set<string>()
  #sequence = 0
  #lastTickAt: number | undefined

  constructor(self: UniqueAddress, settings: HeartbeatSettings) {
    this.#settings = settings
    this.#self = self
  }

  get watched(): readonly UniqueAddress[] {
    return [...this.#watched.values()].map(({ node }) => node)
  }

  /** The cluster's nodes, and which of them anybody cannot reach. */
  membersChanged(
    nodes: readonly UniqueAddress[],
    unreachable: ReadonlySet<string>,
    now: number,
  ): void {
    const members = new Set(nodes.map(nodeKey))
    const chosen = nextInRing(this.#self, nodes, this.#settings.monitoredBy, unreachable)
    for (const key of this.#watched.keys()) {
      // One that we suspect goes on being asked, so that the suspicion can end.
      if (chosen.has(key) || (this.#suspected.has(key) && members.has(key))) continue
      this.#watched.delete(key)
      this.#suspected.delete(key)
    }
    for (const key of chosen) {
      // A history is that of one incarnation, and begins when the node is met.
      if (this.#watched.has(key)) continue
      const detector = new FailureDetector(this.#settings, now)
      const watched = { node: nodeOfKey(key), detector, heardAt: now }
      this.#watched.set(key, watched)
    }
  }

  /** Whom to send a heartbeat now, under which number. */
  tick(now: number): {
    readonly sequence: number
    readonly to: readonly UniqueAddress[]
    /** How much later the tick came than it should have, in milliseconds. */
    readonly lateMs: number
  } {
    const lateMs =
      this.#lastTickAt === undefined
        ? 0
        : now - this.#lastTickAt - this.#settings.heartbeatIntervalMs
    this.#lastTickAt = now
    if (lateMs > 0) {
      for (const { detector } of this.#watched.values()) detector.excuse(lateMs, now)
    }
    return { sequence: ++this.#sequence, to: this.watched, lateMs }
  }

  answered(by: UniqueAddress, now: number): void {
    const watched = this.#watched.get(nodeKey(by))
    if (watched === undefined) return
    watched.detector.heartbeat(now)
    watched.heardAt = now
  }

  /**
   * The time since which a majority of `voters` has replied, or all monitored voters if those are fewer.
   * Own pauses are not deducted. Infinity if no voter is monitored.
   */
  heardAt(voters: readonly UniqueAddress[]): number {
    const times = voters.flatMap((node) => {
      const key = nodeKey(node)
      return key === nodeKey(this.#self) ? Infinity : (this.#watched.get(key)?.heardAt ?? [])
    })
    times.sort((a, b) => b - a)
    return times[Math.floor(voters.length / 2)] ?? times.at(-1) ?? Infinity
  }

  /**
   * Whether all who count as reachable have answered one of the last heartbeats, or any within `silenceMaxMs`
   * if that is longer: nobody of them is silent yet.
   */
  hasHeardAll(now: number, silenceMaxMs = 0): boolean {
    const longest = Math.max(this.#settings.heartbeatIntervalMs * RECENT, silenceMaxMs)
    for (const [key, { detector }] of this.#watched) {
      if (!this.#suspected.has(key) && detector.silenceMs(now) > longest) return false
    }
    return true
  }

  /** Whose reachability looks different from before. */
  check(now: number): readonly { readonly node: UniqueAddress; readonly isReachable: boolean }[] {
    const changes: { readonly node: UniqueAddress; readonly isReachable: boolean }[] = []
    for (const [key, { node, detector }] of this.#watched) {
      const isReachable = detector.isAvailable(now)
      if (isReachable !== this.#suspected.has(key)) continue
      if (isReachable) this.#suspected.delete(key)
      else this.#suspected.add(key)
      changes.push({ node, isReachable })
    }
    return changes
  }
}

interface Watched {
  readonly node: UniqueAddress
  readonly detector: FailureDetector
  heardAt: number
}

/** The keys of the next `count` reachable nodes after `self` in the ring, and of unreachable ones on the way. */
function nextInRing(
  self: UniqueAddress,
  nodes: readonly UniqueAddress[],
  count: number,
  unreachable: ReadonlySet<string>,
): ReadonlySet<string> {
  const [selfKey, selfPlace] = [nodeKey(self), textHash(self.uid)]
  const others = nodes
    .filter((node) => !sameNode(node, self))
    .map((node) => {
      const key = nodeKey(node)
      const steps = (textHash(node.uid) - selfPlace) >>> 0
      // At the same place the keys decide who comes first.
      return { key, distance: steps === 0 && key < selfKey ? RING : steps }
    })
  const nearest = others
    .filter(({ key }) => !unreachable.has(key))
    .sort((a, b) => a.distance - b.distance || compareText(a.key, b.key))
    .slice(0, count)
  const reach = nearest[count - 1]?.distance ?? Infinity
  const met = others.filter(({ key, distance }) => unreachable.has(key) && distance <= reach)
  return new Set([...nearest, ...met].map(({ key }) => key))
}

/** Heartbeats ago. They come once an interval, and now and then a little late. */
const RECENT = 1.5
/** Places in the ring. */
const RING = 2 ** 32
