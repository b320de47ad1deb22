import { HASH_HIGH, HASH_LOW, mixed, textHash } from '../membership/digest.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'

/** An actor that serves something, without its node. */
export interface ServiceInstance {
  /** Without the node's address: `/user/bank`. */
  readonly path: string
  readonly uid: number
}

/** Who serves a name on one node, and when in the life of its registrations that last changed. */
export interface NamedServices {
  readonly name: string
  readonly version: number
  /** None: nobody any more. */
  readonly instances: readonly ServiceInstance[]
}

/**
 * What changed in the registrations of `node` after version `from`, up to and including `to`. `from` 0:
 * everything, and nothing else is registered there; the following parts belong to it until `isLast`.
 */
export interface ServicesDelta {
  readonly node: UniqueAddress
  readonly from: number
  readonly to: number
  readonly isLast: boolean
  readonly services: readonly NamedServices[]
}

/** How much somebody knows of the registrations of a node. */
export interface ServicesVersion {
  readonly node: UniqueAddress
  readonly version: number
}

/** A service of another node, as listings have it. */
export interface RemoteService extends ServiceInstance {
  readonly node: UniqueAddress
  readonly isReachable: boolean
}

/**
 * Who serves what on which node, as one node knows it. A pure machine.
 *
 * Only a node itself changes its registrations, and numbers the changes; so of two views of a node the
 * one with the higher number is the later one, and nothing ever has to be merged. Everybody passes on what
 * it knows of anybody (as Scuttlebutt does: van Renesse et al., 2008). What is known of an incarnation is
 * kept exactly as long as it is a member here: gossip about one that was removed finds no place, and
 * the removal itself cannot be undone by it.
 *
 * Bounded: by the actors registered, and FORGOTTEN_MAX names per node that nobody serves any more.
 */
export class KnownServices {
  readonly #selfKey: string
  readonly #nodes = new Map<string, NodeServices>()
  /** By name, the nodes where somebody serves it. */
  readonly #places = new Map<string, Set<string>>()
  #digest: readonly [number, number] | undefined
  #isEmpty: boolean | undefined

  constructor(self: UniqueAddress) {
    this.#selfKey = nodeKey(self)
    this.#nodes.set(this.#selfKey, new NodeServices(self))
  }

  /** True while nothing was ever registered anywhere: there is nothing to talk about. */
  get isEmpty(): boolean {
    return (this.#isEmpty ??= [...this.#nodes.values()].every(({ version }) => version === 0))
  }

  /** Equal on two nodes that know the same; two hashes of 32 bits. */
  get digest(): readonly [number, number] {
    if (this.#digest === undefined) {
      let [high, low] = [0, 0]
      for (const [key, { version }] of this.#nodes) {
        if (version === 0) continue
        high ^= mixed(textHash(key, HASH_HIGH), version)
        low ^= mixed(textHash(key, HASH_LOW), version)
      }
      this.#digest = [high >>> 0, low >>> 0]
    }
    return this.#digest
  }

  /** From now on these serve `name` on this node. */
  changeLocal(name: string, instances: readonly ServiceInstance[]): void {
    const own = this.#nodes.get(this.#selfKey)
    if (own === undefined || (instances.length === 0 && !own.serves(name))) return
    own.change(name, instances)
    this.#changed()
  }

  /** `node` is a member, and can be reached or not. Returns the names whose listings change. */
  memberChanged(node: UniqueAddress, isReachable: boolean): readonly string[] {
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

  /** `node` is no member any more. Returns the names whose listings change. */
  memberRemoved(node: UniqueAddress): readonly string[] {
    const key = nodeKey(node)
    const known = this.#nodes.get(key)
    if (known === undefined || key === this.#selfKey) return []
    const names = known.names()
    this.#nodes.delete(key)
    for (const name of names) this.#placed(name, key, false)
    this.#changed()
    return names
  }

  /** Takes in what `by` says. Returns the names whose listings change. What does not connect is ignored: it is asked for again. */
  receive(by: UniqueAddress, delta: ServicesDelta): readonly string[] {
    const key = nodeKey(delta.node)
    const known = this.#nodes.get(key)
    if (known === undefined || key === this.#selfKey) return []
    const changed = known.apply(nodeKey(by), delta)
    if (changed === undefined) return []
    this.#changed()
    for (const name of changed) this.#placed(name, key, known.serves(name))
    return changed
  }

  /** How much is known of whom. */
  versions(): readonly ServicesVersion[] {
    return [...this.#nodes.values()]
      .filter(({ version }) => version > 0)
      .map(({ node, version }) => ({ node, version }))
  }

  /** What somebody lacks who knows that much: in parts of moderate size, to be sent in this order. */
  missing(theirs: readonly ServicesVersion[]): readonly ServicesDelta[] {
    const versions = new Map(theirs.map(({ node, version }) => [nodeKey(node), version]))
    const deltas: ServicesDelta[] = []
    for (const [key, known] of this.#nodes) deltas.push(...known.since(versions.get(key) ?? 0))
    return deltas
  }

  /** True when somebody who knows that much knows something that is not known here. */
  lacks(theirs: readonly ServicesVersion[]): boolean {
    return theirs.some(({ node, version }) => {
      const known = this.#nodes.get(nodeKey(node))
      return known !== undefined && known.version < version
    })
  }

  /** What changed on this node after `version`. */
  ownSince(version: number): readonly ServicesDelta[] {
    return this.#nodes.get(this.#selfKey)?.since(version) ?? []
  }

  get ownVersion(): number {
    return this.#nodes.get(this.#selfKey)?.version ?? 0
  }

  /** Who serves `name` on other nodes. */
  remoteInstances(name: string): readonly RemoteService[] {
    const found: RemoteService[] = []
    for (const key of this.#places.get(name) ?? []) {
      const known = this.#nodes.get(key)
      if (known === undefined) continue
      const { node, isReachable } = known
      for (const { path, uid } of known.instances(name))
        found.push({ node, path, uid, isReachable })
    }
    return found
  }

  #changed(): void {
    this.#digest = undefined
    this.#isEmpty = undefined
  }

  #placed(name: string, key: string, isServed: boolean): void {
    const places = this.#places.get(name)
    if (isServed) {
      if (places === undefined) this.#places.set(name, new Set([key]))
      else places.add(key)
    } else if (places?.delete(key) === true && places.size === 0) this.#places.delete(name)
  }
}

/** The registrations of one incarnation of a node. */
class NodeServices {
  readonly node: UniqueAddress
  isReachable = true
  version = 0
  #services = new Map<string, NamedServices>()
  /** Names that nobody serves any more were forgotten up to this version: who knows less gets everything. */
  #floor = 0
  #vacant = 0
  /** The parts so far of everything. */
  #arriving: { readonly by: string; to: number; readonly services: NamedServices[] } | undefined

  constructor(node: UniqueAddress) {
    this.node = node
  }

  serves(name: string): boolean {
    return this.instances(name).length > 0
  }

  instances(name: string): readonly ServiceInstance[] {
    return this.#services.get(name)?.instances ?? []
  }

  /** Names that somebody serves. */
  names(): readonly string[] {
    return [...this.#services.keys()].filter((name) => this.serves(name))
  }

  change(name: string, instances: readonly ServiceInstance[]): void {
    this.#put({ name, version: ++this.version, instances })
  }

  /** Returns the names that changed; undefined when the delta says nothing new, or does not connect. */
  apply(by: string, delta: ServicesDelta): readonly string[] | undefined {
    const { from, to, isLast, services } = delta
    if (from === 0) this.#arriving = { by, to: 0, services: [] }
    const arriving = this.#arriving
    if (arriving !== undefined && arriving.by === by && arriving.to === from) {
      arriving.services.push(...services)
      arriving.to = to
      if (!isLast) return undefined
      this.#arriving = undefined
      return to > this.version ? this.#replace(to, arriving.services) : undefined
    }
    if (from > this.version || to <= this.version) return undefined
    this.version = to
    return services.flatMap((each) => (this.#put(each) ? [each.name] : []))
  }

  /** In parts; none when there is nothing newer. */
  since(version: number): readonly ServicesDelta[] {
    if (version >= this.version) return []
    let from = version < this.#floor ? 0 : version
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
      part.push(each)
      weight += 1 + each.instances.length
    }
    deltas.push({ node: this.node, from, to: this.version, isLast: true, services: part })
    return deltas
  }

  #replace(to: number, services: readonly NamedServices[]): readonly string[] {
    const before = this.#services
    this.#services = new Map()
    this.#vacant = 0
    this.version = to
    this.#floor = to
    for (const each of services) this.#put(each)
    const names = new Set([...before.keys(), ...this.#services.keys()])
    return [...names].filter(
      (name) => before.get(name)?.version !== this.#services.get(name)?.version,
    )
  }

  /** False when a later change is known. */
  #put(services: NamedServices): boolean {
    const { name, version, instances } = services
    const before = this.#services.get(name)
    if (before !== undefined && before.version >= version) return false
    if (before?.instances.length === 0) this.#vacant--
    if (instances.length === 0) this.#vacant++
    this.#services.set(name, services)
    if (this.#vacant > FORGOTTEN_MAX) this.#forgetVacant()
    return true
  }

  #forgetVacant(): void {
    for (const [name, { instances }] of this.#services) {
      if (instances.length === 0) this.#services.delete(name)
    }
    this.#vacant = 0
    this.#floor = this.version
  }
}

/** Services and instances in one part: some ten kilobytes. */
export const PART_WEIGHT = 250
/** Names without anybody that a node remembers of another one. */
export const FORGOTTEN_MAX = 1_000
