import { textHash } from '../membership/digest.ts'
import { compareText, nodeKey, nodeOfKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { FailureDetector, type FailureDetectorSettings } from './failure-detector.ts'

export interface HeartbeatSettings extends FailureDetectorSettings {
  readonly monitoredBy: number
}

/**
 * Chooses the nodes to send heartbeats to, and derives their reachability from the replies.
 *
 * Nodes form a hash ring, and each monitors its next `monitoredBy` successors, whatever the cluster's size. Unreachable
 * nodes in between are monitored in addition, so that their recovery is detected and their neighbors stay monitored.
 *
 * A pause of this node's event loop looks like silence from all peers, so a late tick's delay is deducted from each
 * peer's silence.
 */
export class Heartbeats {
  readonly #self: UniqueAddress
  readonly #settings: HeartbeatSettings
  readonly #monitored = new Map<string, Watched>()
  readonly #suspectedNodes = new Set<string>()
  #sequence = 0
  #lastTickAt: number | undefined

  constructor(self: UniqueAddress, settings: HeartbeatSettings) {
    this.#settings = settings
    this.#self = self
  }

  get monitoredNodes(): readonly UniqueAddress[] {
    return [...this.#monitored.values()].map(({ node }) => node)
  }

  /** Recomputes which of the cluster's `nodes` to monitor. */
  onMembersChanged(
    nodes: readonly UniqueAddress[],
    unreachable: ReadonlySet<string>,
    now: number,
  ): void {
    const members = new Set(nodes.map(nodeKey))
    const chosen = nextInRing(this.#self, nodes, this.#settings.monitoredBy, unreachable)
    for (const key of this.#monitored.keys()) {
      // Keep monitoring a suspected member, so that the suspicion can end.
      if (chosen.has(key) || (this.#suspectedNodes.has(key) && members.has(key))) continue
      this.#monitored.delete(key)
      this.#suspectedNodes.delete(key)
    }
    for (const key of chosen) {
      // An incarnation that is already monitored keeps its heartbeat history.
      if (this.#monitored.has(key)) continue
      const detector = new FailureDetector(this.#settings, now)
      const watched = { node: nodeOfKey(key), detector, repliedAt: now }
      this.#monitored.set(key, watched)
    }
  }

  /** Returns the next heartbeat's sequence number and recipients. */
  tick(now: number): {
    readonly sequence: number
    readonly to: readonly UniqueAddress[]
    /** How late this tick was. */
    readonly lateMs: number
  } {
    const lateMs =
      this.#lastTickAt === undefined
        ? 0
        : now - this.#lastTickAt - this.#settings.heartbeatIntervalMs
    this.#lastTickAt = now
    if (lateMs > 0) {
      for (const { detector } of this.#monitored.values()) detector.deductOwnPause(lateMs, now)
    }
    return { sequence: ++this.#sequence, to: this.monitoredNodes, lateMs }
  }

  onHeartbeatReply(by: UniqueAddress, now: number): void {
    const watched = this.#monitored.get(nodeKey(by))
    if (watched === undefined) return
    watched.detector.heartbeat(now)
    watched.repliedAt = now
  }

  /**
   * The time since which a majority of `voters` has replied, or all monitored voters if those are fewer.
   * Own pauses are not deducted. Infinity if no voter is monitored.
   */
  lastMajorityContactAt(voters: readonly UniqueAddress[]): number {
    const times = voters.flatMap((node) => {
      const key = nodeKey(node)
      return key === nodeKey(this.#self) ? Infinity : (this.#monitored.get(key)?.repliedAt ?? [])
    })
    times.sort((a, b) => b - a)
    return times[Math.floor(voters.length / 2)] ?? times.at(-1) ?? Infinity
  }

  /**
   * Whether every monitored, unsuspected node has replied within `RECENT` heartbeat intervals, or within `silenceMaxMs`
   * if that is longer.
   */
  haveAllReplied(now: number, silenceMaxMs = 0): boolean {
    const longest = Math.max(this.#settings.heartbeatIntervalMs * RECENT, silenceMaxMs)
    for (const [key, { detector }] of this.#monitored) {
      if (!this.#suspectedNodes.has(key) && detector.silenceMs(now) > longest) return false
    }
    return true
  }

  /** Returns the reachability changes since the last check. */
  takeReachabilityChanges(
    now: number,
  ): readonly { readonly node: UniqueAddress; readonly isReachable: boolean }[] {
    const changes: { readonly node: UniqueAddress; readonly isReachable: boolean }[] = []
    for (const [key, { node, detector }] of this.#monitored) {
      const isReachable = detector.isAvailable(now)
      if (isReachable !== this.#suspectedNodes.has(key)) continue
      if (isReachable) this.#suspectedNodes.delete(key)
      else this.#suspectedNodes.add(key)
      changes.push({ node, isReachable })
    }
    return changes
  }
}

interface Watched {
  readonly node: UniqueAddress
  readonly detector: FailureDetector
  repliedAt: number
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
      // Keys break ties between equal hashes.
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

/** The heartbeat intervals for which a reply counts as recent, allowing for jitter. */
const RECENT = 1.5
/** The hash ring's size. */
const RING = 2 ** 32
