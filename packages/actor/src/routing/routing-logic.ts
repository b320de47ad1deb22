import type { Random } from '../platform/platform.ts'
import { HashRing, hashOf } from './hash-ring.ts'

/** The name of a routee: the same on every node of a cluster. */
export interface Routee {
  /** The actor's path without the node address, such as `/user/worker`. */
  readonly path: string
  /** The address of the actor's node, `host:port`. Empty for a pool, or without a cluster. */
  readonly address: string
}

/**
 * Selects routees for one router. It sees only their names and indexes, so it can be tested without actors. For custom
 * routing, implement this and `RoutingStrategy`.
 */
export interface RoutingLogic<in M> {
  /** Replaces the routees whenever they change. The list is never empty, and is sorted by path and then address. */
  update(routees: readonly Routee[]): void
  /** Returns the index of the routee for `message`. It runs for every message, so should be cheap and not allocate. */
  select(message: M): number
}

/**
 * Orders routees identically on all nodes. Sorting by path first makes consecutive routees alternate between nodes that
 * use the same names.
 */
export function compareRoutees(a: Routee, b: Routee): number {
  if (a.path !== b.path) return a.path < b.path ? -1 : 1
  return a.address === b.address ? 0 : a.address < b.address ? -1 : 1
}

/** Selects routees in turn. When they change, the next routee stays next, or its successor if it was removed. */
export class RoundRobinLogic implements RoutingLogic<unknown> {
  #routees: readonly Routee[] = []
  #nextIndex = 0

  update(routees: readonly Routee[]): void {
    const next = this.#routees[this.#nextIndex]
    this.#routees = routees
    if (next === undefined) return
    const place = routees.findIndex((each) => compareRoutees(each, next) >= 0)
    this.#nextIndex = Math.max(place, 0)
  }

  select(): number {
    const chosen = this.#nextIndex
    const next = chosen + 1
    this.#nextIndex = next === this.#routees.length ? 0 : next
    return chosen
  }

  /** Returns the index `turns` places after the next routee, without advancing. */
  peek(turns: number): number {
    return (this.#nextIndex + turns) % this.#routees.length
  }
}

/** Selects a routee uniformly at random, independently for each message. */
export class RandomLogic implements RoutingLogic<unknown> {
  readonly #random: Random
  #routeeCount = 0

  constructor(random: Random) {
    this.#random = random
  }

  update(routees: readonly Routee[]): void {
    this.#routeeCount = routees.length
  }

  select(): number {
    return this.#random.below(this.#routeeCount)
  }
}

/**
 * Sends messages with the same key to the same routee. Adding or removing a routee moves only its own keys. Selection
 * takes constant time on average.
 */
export class ConsistentHashingLogic<in M> implements RoutingLogic<M> {
  readonly #keyOf: (message: M) => string
  readonly #virtualNodes: number
  #routees: readonly Routee[] = []
  /** Built lazily, so that a burst of changes causes only one rebuild. */
  #ring: HashRing | undefined

  constructor(keyOf: (message: M) => string, virtualNodes: number) {
    this.#keyOf = keyOf
    this.#virtualNodes = virtualNodes
  }

  update(routees: readonly Routee[]): void {
    this.#routees = routees
    this.#ring = undefined
  }

  select(message: M): number {
    const ring = (this.#ring ??= new HashRing(
      this.#routees.map(({ address, path }) => address + path),
      this.#virtualNodes,
    ))
    return ring.find(hashOf(this.#keyOf(message)))
  }
}
