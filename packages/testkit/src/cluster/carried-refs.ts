import type { ActorRef, ActorSystem } from '@troupe/actor'
import { internal, type LocalRef, type SystemCore } from '@troupe/actor/spi'
import { Cluster } from '@troupe/cluster'
import { DeadRef, RemoteRef, wireValueOf } from '@troupe/cluster/spi'

/**
 * Converts the refs that a test carries from one node to another. All nodes share the process, so the original would
 * reach its actor without the network, and through any partition.
 */
export class CarriedRefs {
  readonly #nodes = new WeakSet<ActorSystem>()
  /** The probes that belong to the test and to no node. Any node may tell them directly. */
  readonly #observers = new WeakSet<object>()

  addNode(system: ActorSystem): void {
    this.#nodes.add(system)
  }

  addObserver(ref: ActorRef<never>): void {
    this.#observers.add(ref)
  }

  /** Returns `message`, or a copy with the refs that `system` would get over a link. The other parts stay shared. */
  inMessage(system: ActorSystem, message: unknown): unknown {
    try {
      return isObject(message) ? this.#replaceIn(system, message) : message
    } catch {
      // `tell` never throws, even for a message that cannot be read, such as a revoked proxy.
      return message
    }
  }

  #replaceIn(system: ActorSystem, message: object): unknown {
    const replaced = new Map<unknown, unknown>()
    const holders = new Map<object, object[]>([[message, []]])
    for (const [value] of holders) {
      if (isRef(value)) {
        const own = this.#observers.has(value) ? value : this.refOn(system, value)
        if (own !== value) replaced.set(value, own)
      } else
        for (const part of partsOf(value))
          if (isObject(part)) holders.getOrInsert(part, []).push(value)
    }
    if (replaced.size === 0) return message
    // Create all copies before filling any, because a message may contain itself.
    const copied: object[] = []
    for (const [value] of replaced)
      for (const holder of holders.get(value as object) ?? [])
        if (!replaced.has(holder)) {
          replaced.set(holder, emptyLike(holder))
          copied.push(holder)
        }
    const newer = (value: unknown): unknown => replaced.get(value) ?? value
    for (const holder of copied) fill(replaced.get(holder) as object, holder, newer)
    return newer(message)
  }

  /** Returns the ref that `system` would get for `given` over a link, or `given` unless it is of another node. */
  refOn(system: ActorSystem, given: object): object {
    const ref: object = internal(given as ActorRef<never>)
    const { system: home } = ref as { readonly system?: ActorSystem }
    if (home === undefined || home === system || !this.#nodes.has(home)) return given
    const { remoting, self } = Cluster.get(system)
    if (ref instanceof RemoteRef) {
      const { node, localPath, uid } = ref
      if (node.uid !== self.uid) return remoting.remoteRef(node, localPath, uid)
      const found = (system as SystemCore).find(localPath)
      return found?.uid === uid ? found : new DeadRef(system, localPath, uid)
    }
    // A sharded actor's ref names no node.
    const kind = wireValueOf(ref)
    if (kind !== undefined) return kind.read(kind.write(ref, ignore), system)
    const local = ref as LocalRef
    local.publish()
    return remoting.remoteRef(Cluster.get(home).self, local.path, local.uid)
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)
}

function isRef(value: object): boolean {
  return 'tell' in value && 'equals' in value
}

/** Lists the values in `holder`, without running its getters. */
function partsOf(holder: object): readonly unknown[] {
  if (Array.isArray(holder)) return holder
  if (holder instanceof Map) return [...holder.keys(), ...holder.values()]
  if (holder instanceof Set) return [...holder]
  return Object.keys(holder).map((key) => Object.getOwnPropertyDescriptor(holder, key)?.value)
}

function emptyLike(holder: object): object {
  if (Array.isArray(holder)) return []
  if (holder instanceof Map) return new Map()
  if (holder instanceof Set) return new Set()
  return Object.create(Object.getPrototypeOf(holder) as object | null) as object
}

function fill(copy: object, holder: object, newer: (value: unknown) => unknown): void {
  if (holder instanceof Map)
    for (const [key, value] of holder) (copy as typeof holder).set(newer(key), newer(value))
  else if (holder instanceof Set)
    for (const value of holder) (copy as typeof holder).add(newer(value))
  else
    for (const [key, field] of Object.entries(Object.getOwnPropertyDescriptors(holder)))
      Object.defineProperty(
        copy,
        key,
        'value' in field ? { ...field, value: newer(field.value) } : field,
      )
}

function ignore(): void {}
