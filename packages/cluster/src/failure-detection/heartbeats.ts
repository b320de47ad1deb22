import { compareText, nodeKey, nodeOfKey, type UniqueAddress } from '../node-address.ts'
import { FailureDetector, type FailureDetectorSettings } from './failure-detector.ts'
import { NodeName, Roster } from '../membership/members.ts'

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
  readonly #self: NodeName
  readonly #settings: HeartbeatSettings
  readonly #watched = new Map<string, Watched>()
  /** By uid: an answer is looked up without putting a key together. */
  readonly #byUid = new Map<string, Watched>()
  #list: readonly UniqueAddress[] = []
  /** Of the last choice, if everybody could be reached: the same ones would be chosen again. */
  #chosenFrom: Roster | undefined
  /** How far the last one chosen is along the ring; Infinity if there are not enough others. */
  #reach = Infinity
  readonly #suspected = new Set<string>()
  /** Nobody can fall silent before, so nobody has to be looked at. */
  #calmUntil = -Infinity
  #sequence = 0
  #lastTickAt: number | undefined

  constructor(self: UniqueAddress, settings: HeartbeatSettings) {
    this.#settings = settings
    this.#self = new NodeName(nodeKey(self))
  }

  get watched(): readonly UniqueAddress[] {
    return this.#list
  }

  /** The cluster's nodes, and which of them anybody cannot reach. */
  membersChanged(
    nodes: readonly UniqueAddress[] | Roster,
    unreachable: ReadonlySet<string>,
    now: number,
  ): void {
    const roster = nodes instanceof Roster ? nodes : rosterOf(nodes)
    const isSame = unreachable.size === 0 && this.#choosesAgain(roster)
    this.#chosenFrom = unreachable.size === 0 ? roster : undefined
    if (isSame) return
    const { monitoredBy } = this.#settings
    const { chosen, reach } = nextInRing(this.#self, roster, monitoredBy, unreachable)
    this.#reach = reach
    if (chosen.size === this.#watched.size && this.#watches(chosen)) return
    for (const key of this.#watched.keys()) {
      // One that we suspect goes on being asked, so that the suspicion can end.
      if (chosen.has(key) || (this.#suspected.has(key) && roster.placeOf(key) >= 0)) continue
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
    this.#calmUntil = -Infinity
    this.#byUid.clear()
    for (const watched of this.#watched.values()) this.#byUid.set(watched.node.uid, watched)
    this.#list = [...this.#watched.values()].map(({ node }) => node)
  }

  /** In a large cluster most changes are far away: whoever has come or gone stands behind those chosen. */
  #choosesAgain(roster: Roster): boolean {
    if (this.#chosenFrom === undefined || this.#suspected.size > 0) return false
    if (roster === this.#chosenFrom) return true
    const changed = roster.differences(this.#chosenFrom)
    return changed.every((name) => stepsBetween(this.#self, name) > this.#reach)
  }

  #watches(keys: ReadonlySet<string>): boolean {
    for (const key of keys) if (!this.#watched.has(key)) return false
    return true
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
    const watched = this.#byUid.get(by.uid)
    // Only the very incarnation counts.
    if (watched?.node.address !== by.address) return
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
      return key === this.#self.key ? Infinity : (this.#watched.get(key)?.heardAt ?? [])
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
    if (now <= this.#calmUntil) return NO_CHANGES
    const changes: { readonly node: UniqueAddress; readonly isReachable: boolean }[] = []
    let calmUntil = Infinity
    for (const [key, { node, detector }] of this.#watched) {
      const isReachable = detector.isAvailable(now)
      calmUntil = isReachable ? Math.min(calmUntil, detector.calmUntil) : -Infinity
      if (isReachable !== this.#suspected.has(key)) continue
      if (isReachable) this.#suspected.delete(key)
      else this.#suspected.add(key)
      changes.push({ node, isReachable })
    }
    this.#calmUntil = calmUntil
    return changes
  }
}

interface Watched {
  readonly node: UniqueAddress
  readonly detector: FailureDetector
  heardAt: number
}

/**
 * The next `count` reachable ones after `self` in the ring, and whoever is met on the way. One pass that
 * keeps the nearest: keeping the ring itself in order would cost more, for it is asked only when it changes.
 */
function nextInRing(
  self: NodeName,
  { names }: Roster,
  count: number,
  unreachable: ReadonlySet<string>,
): { readonly chosen: ReadonlySet<string>; readonly reach: number } {
  const nearest: Neighbour[] = []
  const away: Neighbour[] = []
  let farthest = Infinity
  for (let i = 0; i < names.length; i++) {
    const name = names[i] as NodeName
    const steps = stepsBetween(self, name)
    if (steps > farthest) continue
    const { key } = name
    if (key === self.key) continue
    // At the same place the keys decide who comes first.
    const neighbour = { key, distance: steps === 0 && key < self.key ? RING : steps }
    if (unreachable.has(key)) {
      away.push(neighbour)
      continue
    }
    let place = nearest.length
    while (place > 0 && compareNeighbours(neighbour, nearest[place - 1] as Neighbour) < 0) place--
    nearest.splice(place, 0, neighbour)
    if (nearest.length > count) nearest.pop()
    if (nearest.length === count) farthest = (nearest.at(-1) as Neighbour).distance
  }
  const met = away.filter(({ distance }) => distance <= farthest)
  return { chosen: new Set([...nearest, ...met].map(({ key }) => key)), reach: farthest }
}

/** Places are 32 bit, and so is the way round the ring. */
function stepsBetween(from: NodeName, to: NodeName): number {
  return (to.ringPlace - from.ringPlace) >>> 0
}

interface Neighbour {
  readonly key: string
  /** How far it is along the ring, from us. */
  readonly distance: number
}

function compareNeighbours(a: Neighbour, b: Neighbour): number {
  return a.distance - b.distance || compareText(a.key, b.key)
}

function rosterOf(nodes: readonly UniqueAddress[]): Roster {
  return new Roster(
    nodes
      .map(nodeKey)
      .sort(compareText)
      .map((key) => new NodeName(key)),
  )
}

const NO_CHANGES: readonly never[] = []
/** Heartbeats ago. They come once an interval, and now and then a little late. */
const RECENT = 1.5
/** Places in the ring. */
const RING = 2 ** 32
