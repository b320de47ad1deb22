import type { Random } from '@troupe/actor'
import {
  type Crdt,
  encodeState,
  GCounter,
  HybridClock,
  type LWWMap,
  mergeState,
} from '@troupe/crdt'
import {
  BoundedCounterKey,
  DistributedData,
  GCounterKey,
  LWWMapKey,
  ORSetKey,
  PNCounterMapKey,
  writeMajority,
} from '@troupe/replicator'
import type { SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { expect } from 'vitest'

export const EXPIRY_MS = 90_000
export const Stock = BoundedCounterKey.create('stock')
const Views = GCounterKey.create('views')
const Likes = PNCounterMapKey.create<string>('likes')
const Tags = ORSetKey.create<string>('tags')
const Prices = LWWMapKey.create<string, number>('prices')
const MAJORITY = { consistency: writeMajority({ timeoutMs: 5_000 }) }
const STOCK = 1_000
const DEVICE_STOCK = 10
/** It looks like the id of a node. */
const DEVICE = 'Zm9vYmFyYmF6cXV4MTIzNA'

export const dataOf = (node: SimulatedNode): DistributedData => DistributedData.get(node.system)

interface Model {
  work(): Promise<void>
  check(): void
}

/** A shop's use of replicated data, and what the replicas must hold as a result. */
export class ShopModel {
  readonly #cluster: TestCluster
  readonly #other: Model
  readonly #random: Random
  readonly #usedAt = new Map<string, number>()
  readonly #expired = new Set<string>()
  readonly #early: string[] = []
  #rounds = 0
  #views = 0
  #deviceViews = 0
  #sold = 0
  #hasRestoredBlindly = false

  /** `other`: a further model, which works and is checked together with this one. */
  constructor(cluster: TestCluster, other: Model) {
    this.#other = other
    this.#cluster = cluster
    this.#random = cluster.random('shop')
  }

  get #replicas(): readonly DistributedData[] {
    return this.#cluster.nodes.filter(({ isStarted }) => isStarted).map(dataOf)
  }

  get #any(): DistributedData {
    return this.#replicas[this.#random.below(this.#replicas.length)] as DistributedData
  }

  /** Listening to a prefix is no use of its keys. */
  watch(data: DistributedData): void {
    const onDeleted = (name: string): void => {
      // A starting node also reports the stored keys that it sets aside.
      if (!data.isComplete) return
      const idleMs = this.#cluster.clock.now - (this.#usedAt.get(name) ?? 0)
      if (idleMs < EXPIRY_MS) this.#early.push(`${name} after ${idleMs} ms`)
      this.#expired.add(name)
    }
    data.subscribePrefix('session-', () => {}, { onDeleted })
  }

  /** A device takes some stock, counts a view, and goes offline. */
  async open(): Promise<void> {
    const data = this.#any
    await this.#confirmed(data.update(Stock, (stock) => stock.increment(STOCK), MAJORITY))
    await this.#confirmed(
      data.update(Stock, (stock) => stock.transfer(DEVICE, DEVICE_STOCK), MAJORITY),
    )
    await this.#syncDevice(1)
  }

  /** Every node counts and sells. One replaces the item of the last round, and opens a session. */
  async work(): Promise<void> {
    for (const data of this.#replicas) {
      this.#views++
      await this.#confirmed(data.update(Views, (views) => views.increment(), MAJORITY))
      await this.#confirmed(data.update(Likes, (likes) => likes.increment('ada'), MAJORITY))
      await this.#confirmed(
        data.update(
          Stock,
          (stock) => (stock.decrement() ? this.#sold++ : stock.request(50)),
          MAJORITY,
        ),
      )
    }
    const data = this.#any
    const [old, item] = [`item-${this.#rounds}`, `item-${++this.#rounds}`]
    await this.#confirmed(data.update(Tags, (tags) => [tags.remove(old), tags.add(item)], MAJORITY))
    await this.#confirmed(
      data.update(Prices, (map) => [map.remove(old), map.put(item, 1)], MAJORITY),
    )
    await this.#confirmed(data.delete(GCounterKey.create(old), MAJORITY))
    this.#usedAt.set(`session-${item}`, this.#cluster.clock.now)
    for (const name of [item, `session-${item}`])
      await this.#confirmed(
        data.update(GCounterKey.create(name), (hits) => hits.increment(), MAJORITY),
      )
    await this.#other.work()
    await this.#cluster.clock.advance('1s')
    this.check()
  }

  /** Reads some of the sessions that are still valid, on one node only. */
  browse(node: SimulatedNode): void {
    const { now } = this.#cluster.clock
    for (const [name, at] of this.#usedAt) {
      if (now - at >= EXPIRY_MS || this.#random.below(3) > 0) continue
      expect(dataOf(node).read(GCounterKey.create(name))?.value, name).toBe(1)
      this.#usedAt.set(name, now)
    }
  }

  /**
   * `node` could not learn what has expired, because no newer copy was running. The sessions that it has restored must
   * expire again.
   */
  restoredBlindly(node: SimulatedNode): void {
    this.#hasRestoredBlindly = true
    for (const name of dataOf(node).keys()) this.#expired.delete(name)
  }

  /**
   * A cluster that runs on a stale copy can take over counts that another leader has taken over too. The counter then
   * keeps both transfers, and so the ids in them, to cancel the duplicate.
   */
  #mustKeep(value: Crdt | undefined, id: string): boolean {
    if (!this.#hasRestoredBlindly || !(value instanceof GCounter)) return false
    const copy = GCounter.create(new HybridClock('copy', { wallMs: () => 0 }))
    mergeState(copy, encodeState(value))
    return !copy.activeReplicas().includes(id) && !copy.forget(id)
  }

  richest(nodes: readonly SimulatedNode[]): SimulatedNode {
    const rights = nodes.map((node) => dataOf(node).read(Stock)?.rights ?? 0)
    return nodes[rights.indexOf(Math.max(...rights))] as SimulatedNode
  }

  /** What holds whenever the members agree. */
  check(): void {
    expect(this.#early, 'sessions that expired early').toEqual([])
    const item = `item-${this.#rounds}`
    for (const data of this.#replicas) {
      const keys = [...data.keys()]
      expect(keys.filter((name) => name.startsWith('item-'))).toEqual([item])
      expect(data.read(Tags)?.toJSON()).toEqual([item])
      expect(data.read(Prices)?.toJSON()).toEqual({ [item]: 1 })
      expect(data.read(Views)?.value, 'views').toBe(this.#views + this.#deviceViews)
      expect(data.read(Likes)?.get('ada'), 'likes').toBe(this.#views)
      expect(data.read(Stock)?.value, 'stock').toBe(STOCK - this.#sold)
    }
    const returned = this.#sessions().filter((name) => this.#expired.has(name))
    expect(returned, 'expired sessions that returned').toEqual([])
    this.#other.check()
    this.checkRights()
  }

  /** No more can be sold than is left, whichever copies are running. */
  checkRights(): void {
    expect(this.rights, 'rights').toBeLessThanOrEqual(STOCK - DEVICE_STOCK - this.#sold)
  }

  /** Unused sessions are gone, if no fault has occurred since `calmSince`. */
  checkExpired(calmSince: number): void {
    const dueAt = this.#cluster.clock.now - EXPIRY_MS - 45_000
    const late = this.#sessions().filter(
      (name) => Math.max(calmSince, this.#usedAt.get(name) ?? 0) < dueAt,
    )
    expect(late, 'unused sessions that are left').toEqual([])
  }

  /** What holds after a long wait. `departed`: the ids of all processes that have ended. */
  async checkAtRest(departed: readonly string[]): Promise<void> {
    this.check()
    expect(this.#sessions()).toEqual([])
    expect(this.rights, 'rights').toBe(STOCK - DEVICE_STOCK - this.#sold)
    for (const data of this.#replicas) {
      for (const { name, type } of [Views, Likes, Tags]) {
        const key = { name, type }
        const state = new TextDecoder().decode(encodeState(data.read<Crdt>(key) as Crdt))
        expect(
          departed.filter((id) => state.includes(id) && !this.#mustKeep(data.read<Crdt>(key), id)),
          `departed replicas in ${name}`,
        ).toEqual([])
      }
      expect((data.read(Prices) as LWWMap<string, number>).tombstones).toBe(0)
      expect(data.read(Stock)?.rightsOf(DEVICE)).toBe(DEVICE_STOCK)
      for (let round = 0; round < this.#rounds; round++)
        await this.#confirmed(data.update(GCounterKey.create(`item-${round}`), () => {}))
    }
    await this.#syncDevice(5)
    await this.#cluster.clock.advance('1s')
    expect(this.#any.read(Views)?.value).toBe(this.#views + 5)
  }

  /** Those that all members have. */
  #sessions(): readonly string[] {
    const keys = this.#replicas.map((data) => new Set(data.keys()))
    return [...this.#usedAt.keys()].filter((name) => keys.every((each) => each.has(name)))
  }

  get rights(): number {
    return this.#replicas.reduce((sum, data) => sum + (data.read(Stock)?.rights ?? 0), 0)
  }

  #syncDevice(up: number): Promise<void> {
    this.#deviceViews = up
    return this.#confirmed(
      this.#any.update(Views, (views) => views.mergeCounts(DEVICE, { up, down: 0 }), MAJORITY),
    )
  }

  async #confirmed(write: Promise<{ readonly type: string }>): Promise<void> {
    expect((await this.#cluster.run(write)).type).toMatch(/Success$/)
  }
}
