import type { Random } from '@troupe/actor'
import type { Crdt } from '@troupe/crdt'
import {
  type AnyKey,
  type DistributedData,
  type Key,
  ORSetKey,
  PNCounterMapKey,
  writeMajority,
} from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import type { TestCluster } from '@troupe/testkit/cluster'
import { expect } from 'vitest'
import { Mirror } from '../../packages/troupe/src/edge/client/mirror.ts'
import { Feed } from '../../packages/troupe/src/server/edge/feed.ts'
import { CounterLives } from './replicator-deploys-counters.ts'
import { dataOf } from './replicator-deploys-model.ts'

export const CART_EXPIRY_MS = 20_000
const Cart = ORSetKey.create<string>('cart-items')
const Amounts = PNCounterMapKey.create<string>('cart-amounts')
/** It is deleted now and then. */
const Wishes = ORSetKey.create<string>('wishes')
const MAJORITY = { consistency: writeMajority({ timeoutMs: 5_000 }) }

/** Keys that expire or are deleted, and are then written again; and an offline device that follows them. */
export class LivesModel {
  readonly #cluster: TestCluster
  readonly #random: Random
  /** By key: whether each item must be present, after the confirmed writes of the key's current life. */
  readonly #expected = new Map<string, Map<string, boolean>>()
  readonly #device = new Map<string, Mirror>()
  readonly #epochs = new Map<Crdt, string>()
  #items = 0

  constructor(cluster: TestCluster) {
    this.#cluster = cluster
    this.#random = cluster.random('lives')
  }

  get #replicas(): readonly DistributedData[] {
    return this.#cluster.nodes.filter(({ isStarted }) => isStarted).map(dataOf)
  }

  get #any(): DistributedData {
    return this.#replicas[this.#random.below(this.#replicas.length)] as DistributedData
  }

  watch(data: DistributedData): void {
    const onDeleted = (name: string): unknown => data.isComplete && this.#expected.delete(name)
    data.subscribePrefix('cart-', () => {}, { onDeleted })
  }

  /** One node adds an item to each key, and may remove it again. */
  async work(): Promise<void> {
    const data = this.#any
    for (const key of [Cart, Amounts, Wishes]) {
      const item = await this.#add(data, key)
      if (this.#random.below(2) === 0) await this.#remove(data, key, item)
    }
    if (this.#random.below(4) === 0) await this.deleteWishes()
  }

  async deleteWishes(): Promise<void> {
    await this.#cluster.run(this.#any.delete(Wishes, MAJORITY))
    this.#expected.delete(Wishes.name)
  }

  /**
   * `data` writes new keys, which the device follows. After `whileOld` they expire, and the same process writes them
   * again. Returns the counters among them, and a check for the time when older copies have returned.
   */
  async writeTwice(
    data: DistributedData,
    whileOld: () => unknown,
  ): Promise<{ counters: CounterLives; check: () => void }> {
    const { clock } = this.#cluster
    const Offers = ORSetKey.create<string>(`cart-offers-${this.#items}`)
    const Basket = ORSetKey.create<string>(`cart-basket-${this.#items}`)
    const counters = new CounterLives(this.#cluster, `cart-${this.#items}`)
    await this.#add(data, Offers)
    await this.#remove(data, Basket, await this.#add(data, Basket))
    for (const each of this.#random.below(2) === 0 ? [this.#any, data] : [data, this.#any])
      await counters.count(each, this.#any)
    await clock.advance('1s')
    this.#checkDevice(Offers)
    await whileOld()
    const keys = [Offers, Basket, ...counters.keys]
    await clock.until(
      () => this.#replicas.every((each) => keys.every((key) => !peek(each, key))),
      '3m',
    )
    await this.#add(data, Offers)
    await this.#add(data, Basket)
    counters.expired()
    await counters.count(data, this.#any, this.#any)
    await clock.advance('1s')
    this.#checkDevice(Offers)
    const check = (): void => {
      for (const key of [Offers, Basket]) this.#checkKey(key)
      counters.check(this.#replicas)
    }
    return { counters, check }
  }

  check(): void {
    for (const key of [Cart, Amounts, Wishes]) {
      this.#checkKey(key)
      this.#checkDevice(key)
    }
  }

  /** Compares contents, since different contents have had equal digests. A key may be in the middle of its expiry. */
  #checkKey(key: AnyKey): void {
    const expected = this.#expected.get(key.name)
    const values = this.#replicas.map((data) => peek(data, key))
    const contents = values.flatMap((value) => (value || expected ? [contentOf(value)] : []))
    for (const content of contents) expect(content, `replicas of ${key.name}`).toEqual(contents[0])
    const wrong = [...(expected ?? [])].filter(([item, isIn]) => contents[0]?.has(item) !== isIn)
    expect(wrong, `confirmed writes that ${key.name} has lost`).toEqual([])
  }

  /** The device connects to some node, syncs as `troupe/edge` does, and is switched off. */
  #checkDevice(key: AnyKey): void {
    const value = peek(this.#any, key)
    const mirror = new Mirror(key, this.#device.get(key.name)?.toCached())
    this.#device.set(key.name, mirror)
    if (value === undefined) return mirror.clear()
    if (!this.#epochs.has(value)) this.#epochs.set(value, String(this.#epochs.size))
    const sync = (): boolean => {
      const delta = new Feed(mirror.cursor, false).next(value, this.#epochs.get(value) as string)
      return mirror.apply({ type: 'Delta', channel: 1, ...delta })
    }
    if (!sync()) sync()
    expect(contentOf(mirror.value), `the device's copy of ${key.name}`).toEqual(contentOf(value))
  }

  async #add(data: DistributedData, key: typeof Cart | typeof Amounts): Promise<string> {
    const item = `item-${++this.#items}`
    const isDone = await (key === Amounts
      ? this.#write(data, Amounts, (map) => map.increment(item))
      : this.#write(data, key as typeof Cart, (set) => set.add(item)))
    const expected = this.#expected.get(key.name) ?? new Map<string, boolean>()
    if (isDone) this.#expected.set(key.name, expected.set(item, true))
    return item
  }

  async #remove(
    data: DistributedData,
    key: typeof Cart | typeof Amounts,
    item: string,
  ): Promise<void> {
    if (await this.#write(data, key as typeof Cart, (value) => value.remove(item)))
      this.#expected.get(key.name)?.set(item, false)
  }

  /** False while the name of a deleted key is not free. */
  async #write<T extends Crdt, View>(
    data: DistributedData,
    key: Key<T, View>,
    modify: (value: T) => unknown,
  ): Promise<boolean> {
    try {
      const { type } = await this.#cluster.run(data.update(key, modify, MAJORITY))
      expect(type).toBe('UpdateSuccess')
      return true
    } catch (error) {
      if (key.name === Wishes.name && (error as { code?: string }).code === 'KEY_DELETED')
        return false
      throw error
    }
  }
}

/** A read would count as a use. */
function peek(data: DistributedData, { name }: AnyKey): Crdt | undefined {
  return replicatorOf(data).table.find(name)?.value
}

function contentOf(value: Crdt | undefined): Map<string, unknown> {
  const json = value?.toJSON() ?? {}
  if (Array.isArray(json)) return new Map(json.map((item: string) => [item, true]))
  return new Map(typeof json === 'object' ? Object.entries(json) : [['value', json]])
}
