import { HASH_HIGH, HASH_LOW, mixHash, textHash } from '../membership/digest.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'

/** Identifies a registered actor within its node. */
export interface ServiceInstance {
  /** The path without the node's address, such as `/user/bank`. */
  readonly path: string
  readonly uid: number
}

/** An array of instances, or a view that lists them only when they are sent. */
export interface Instances extends Iterable<ServiceInstance> {
  readonly length: number
}

/** The actors registered under one name on one node, and the version of their last change. */
export interface NamedServices {
  readonly name: string
  readonly version: number
  /** Empty once the last actor has deregistered. */
  readonly instances: readonly ServiceInstance[]
}

/**
 * The changes to the registrations of `node` after version `from`, up to and including `to`. With `from` 0, it begins a
 * full snapshot, which continues in the following deltas until `isLast`.
 */
export interface ServicesDelta {
  readonly node: UniqueAddress
  readonly from: number
  readonly to: number
  readonly isLast: boolean
  readonly services: readonly NamedServices[]
}

/** The latest known version of one node's registrations. */
export interface ServicesVersion {
  readonly node: UniqueAddress
  readonly version: number
}

/** An actor registered on another node. */
export interface RemoteService extends ServiceInstance {
  readonly node: UniqueAddress
  readonly isReachable: boolean
}

/**
 * One node's replica of all members' service registrations. A pure state machine.
 *
 * Only a node itself changes its registrations, and it numbers the changes. So the higher version always wins, and no
 * merging is needed. Each node also relays other nodes' changes (as in Scuttlebutt: van Renesse et al., 2008). An
 * incarnation's data is kept only while it is a member, so late gossip cannot restore a removed node.
 *
 * Memory is bounded by the registered actors, plus FORGOTTEN_MAX names without actors per node.
 */
export class KnownServices {
  readonly #selfKey: string
  readonly #nodes = new Map<string, NodeServices>()
  /** For each service name, the keys of the other nodes that provide it. */
  readonly #nodesByService = new Map<string, Set<string>>()
  #digest: readonly [number, number] | undefined
  #isEmpty: boolean | undefined

  constructor(self: UniqueAddress) {
    this.#selfKey = nodeKey(self)
    this.#nodes.set(this.#selfKey, new NodeServices(self))
  }

  /** Whether no known node has ever registered a service, so that gossip is unnecessary. */
  get hasNoServiceHistory(): boolean {
    return (this.#isEmpty ??= [...this.#nodes.values()].every(({ version }) => version === 0))
  }

  /** Two 32-bit hashes of the known versions, equal on nodes that are in sync. */
  get digest(): readonly [number, number] {
    if (this.#digest === undefined) {
      let [high, low] = [0, 0]
      for (const [key, { version }] of this.#nodes) {
        if (version === 0) continue
        high ^= mixHash(textHash(key, HASH_HIGH), version)
        low ^= mixHash(textHash(key, HASH_LOW), version)
      }
      this.#digest = [high >>> 0, low >>> 0]
    }
    return this.#digest
  }

  /** Replaces this node's registrations for `name`. Iterates over `instances` only for a delta. */
  setLocalInstances(name: string, instances: Instances): void {
    const own = this.#nodes.get(this.#selfKey)
    if (own === undefined || (instances.length === 0 && !own.hasInstances(name))) return
    own.setInstances(name, instances)
    this.#invalidateCaches()
  }

  /** Adds a member or updates its reachability. Returns the names whose listings change. */
  onMemberChanged(node: UniqueAddress, isReachable: boolean): readonly string[] {
    const key = nodeKey(node)
    if (key === this.#selfKey) return []
    const known = this.#nodes.get(key)
    if (known === undefined) {
      const fresh = new NodeServices(node)
      fresh.isReachable = isReachable
      this.#nodes.set(key, fresh)
      return []
    }
    if (known.isReachable === isReachable) return []
    known.isReachable = isReachable
    return known.names()
  }

  isReachable(node: UniqueAddress): boolean {
    return this.#nodes.get(nodeKey(node))?.isReachable === true
  }

  /** Discards a removed member's registrations. Returns the names whose listings change. */
  onMemberRemoved(node: UniqueAddress): readonly string[] {
    const key = nodeKey(node)
    const known = this.#nodes.get(key)
    if (known === undefined || key === this.#selfKey) return []
    const names = known.names()
    this.#nodes.delete(key)
    for (const name of names) this.#updateServiceIndex(name, key, false)
    this.#invalidateCaches()
    return names
  }

  /**
   * Applies a delta from the peer `by`, and returns the names whose listings change. Ignores a delta after a version
   * gap, which gossip repairs later.
   */
  applyDelta(by: UniqueAddress, delta: ServicesDelta): readonly string[] {
    const key = nodeKey(delta.node)
    const known = this.#nodes.get(key)
    if (known === undefined || key === this.#selfKey) return []
    const changed = known.apply(nodeKey(by), delta)
    if (changed === undefined) return []
    this.#invalidateCaches()
    for (const name of changed) this.#updateServiceIndex(name, key, known.hasInstances(name))
    return changed
  }

  /** Lists the known version of each node's registrations. */
  versions(): readonly ServicesVersion[] {
    return [...this.#nodes.values()]
      .filter(({ version }) => version > 0)
      .map(({ node, version }) => ({ node, version }))
  }

  /** Returns the deltas that a peer with these versions lacks, in bounded parts that must be sent in order. */
  deltasMissingFrom(theirs: readonly ServicesVersion[]): readonly ServicesDelta[] {
    const versions = new Map(theirs.map(({ node, version }) => [nodeKey(node), version]))
    const deltas: ServicesDelta[] = []
    for (const [key, known] of this.#nodes)
      deltas.push(...known.deltasSince(versions.get(key) ?? 0))
    return deltas
  }

  /** Whether a peer with these versions has changes that this node lacks. */
  isBehind(theirs: readonly ServicesVersion[]): boolean {
    return theirs.some(({ node, version }) => {
      const known = this.#nodes.get(nodeKey(node))
      return known !== undefined && known.version < version
    })
  }

  /** Returns this node's changes after `version`. */
  ownDeltasSince(version: number): readonly ServicesDelta[] {
    return this.#nodes.get(this.#selfKey)?.deltasSince(version) ?? []
  }

  get ownVersion(): number {
    return this.#nodes.get(this.#selfKey)?.version ?? 0
  }

  /** Lists the actors registered under `name` on other nodes. */
  remoteInstances(name: string): readonly RemoteService[] {
    const found: RemoteService[] = []
    for (const key of this.#nodesByService.get(name) ?? []) {
      const known = this.#nodes.get(key)
      if (known === undefined) continue
      const { node, isReachable } = known
      for (const { path, uid } of known.instances(name))
        found.push({ node, path, uid, isReachable })
    }
    return found
  }

  #invalidateCaches(): void {
    this.#digest = undefined
    this.#isEmpty = undefined
  }

  #updateServiceIndex(name: string, key: string, isServed: boolean): void {
    const places = this.#nodesByService.get(name)
    if (isServed) {
      if (places === undefined) this.#nodesByService.set(name, new Set([key]))
      else places.add(key)
    } else if (places?.delete(key) === true && places.size === 0) this.#nodesByService.delete(name)
  }
}

interface KeptServices extends Omit<NamedServices, 'instances'> {
  readonly instances: Instances
}

/** The registrations of one incarnation of a node. */
class NodeServices {
  readonly node: UniqueAddress
  isReachable = true
  version = 0
  #services = new Map<string, KeptServices>()
  /** The version up to which deregistrations have been pruned. A peer below it needs a full snapshot. */
  #prunedUpToVersion = 0
  #emptyServiceCount = 0
  /** The parts of a full snapshot received so far. */
  #partialSnapshot:
    | { readonly by: string; to: number; readonly services: NamedServices[] }
    | undefined

  constructor(node: UniqueAddress) {
    this.node = node
  }

  hasInstances(name: string): boolean {
    return this.instances(name).length > 0
  }

  instances(name: string): Instances {
    return this.#services.get(name)?.instances ?? []
  }

  /** Lists the names with registered actors. */
  names(): readonly string[] {
    return [...this.#services.keys()].filter((name) => this.hasInstances(name))
  }

  setInstances(name: string, instances: Instances): void {
    this.#putIfNewer({ name, version: ++this.version, instances })
  }

  /**
   * Applies a delta, and returns the changed names. Returns undefined if it is stale, follows a gap, or leaves a
   * snapshot incomplete.
   */
  apply(by: string, delta: ServicesDelta): readonly string[] | undefined {
    const { from, to, isLast, services } = delta
    if (from === 0) this.#partialSnapshot = { by, to: 0, services: [] }
    const arriving = this.#partialSnapshot
    if (arriving !== undefined && arriving.by === by && arriving.to === from) {
      arriving.services.push(...services)
      arriving.to = to
      if (!isLast) return undefined
      this.#partialSnapshot = undefined
      return to > this.version ? this.#replaceWithSnapshot(to, arriving.services) : undefined
    }
    if (from > this.version || to <= this.version) return undefined
    this.version = to
    return services.flatMap((each) => (this.#putIfNewer(each) ? [each.name] : []))
  }

  /** Returns the changes after `version`, split into bounded deltas. */
  deltasSince(version: number): readonly ServicesDelta[] {
    if (version >= this.version) return []
    let from = version < this.#prunedUpToVersion ? 0 : version
    const newer = [...this.#services.values()]
      .filter((each) => each.version > from && (from > 0 || each.instances.length > 0))
      .sort((a, b) => a.version - b.version)
    const deltas: ServicesDelta[] = []
    let part: NamedServices[] = []
    let weight = 0
    for (const each of newer) {
      if (weight >= PART_WEIGHT) {
        const to = part.at(-1)?.version ?? from
        deltas.push({ node: this.node, from, to, isLast: false, services: part })
        from = to
        part = []
        weight = 0
      }
      part.push({ ...each, instances: [...each.instances] })
      weight += 1 + each.instances.length
    }
    deltas.push({ node: this.node, from, to: this.version, isLast: true, services: part })
    return deltas
  }

  #replaceWithSnapshot(to: number, services: readonly NamedServices[]): readonly string[] {
    const before = this.#services
    this.#services = new Map()
    this.#emptyServiceCount = 0
    this.version = to
    this.#prunedUpToVersion = to
    for (const each of services) this.#putIfNewer(each)
    const names = new Set([...before.keys(), ...this.#services.keys()])
    return [...names].filter(
      (name) => before.get(name)?.version !== this.#services.get(name)?.version,
    )
  }

  /** Stores an entry. Returns false if it is not newer than the known one. */
  #putIfNewer(services: KeptServices): boolean {
    const { name, version, instances } = services
    const before = this.#services.get(name)
    if (before !== undefined && before.version >= version) return false
    if (before?.instances.length === 0) this.#emptyServiceCount--
    if (instances.length === 0) this.#emptyServiceCount++
    this.#services.set(name, services)
    if (this.#emptyServiceCount > FORGOTTEN_MAX) this.#pruneEmptyServices()
    return true
  }

  #pruneEmptyServices(): void {
    for (const [name, { instances }] of this.#services) {
      if (instances.length === 0) this.#services.delete(name)
    }
    this.#emptyServiceCount = 0
    this.#prunedUpToVersion = this.version
  }
}

/** The number of names plus instances at which a delta is split: about ten kilobytes. */
export const PART_WEIGHT = 250
/** The most names without actors that are remembered per node. */
export const FORGOTTEN_MAX = 1_000
