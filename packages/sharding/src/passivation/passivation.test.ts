import { describe, expect, it } from 'vitest'
import { strategyFor, type PassivationOrder } from './passivation-order.ts'
import type { PassivationStrategy } from './passivation-strategy.ts'
import { LruEntry } from './recency-list.ts'

/** The entities of a node as a strategy has them run. */
class Node {
  readonly running = new Map<string, LruEntry>()
  readonly #strategy: PassivationStrategy
  readonly #max: number
  hits = 0
  messages = 0

  constructor(order: PassivationOrder, max: number) {
    this.#strategy = strategyFor(order, max)
    this.#max = max
  }

  tell(...ids: readonly (string | number)[]): this {
    for (const id of ids) this.#tell(String(id))
    return this
  }

  #tell(id: string): void {
    this.messages++
    const known = this.running.get(id)
    if (known !== undefined) {
      this.hits++
      this.#strategy.touch(known)
      return
    }
    const slot = new LruEntry(id)
    this.running.set(id, slot)
    const loser = this.#strategy.add(slot)
    if (loser !== undefined) this.running.delete(loser.entityId)
    if (this.running.size > this.#max) throw new Error(`${this.running.size} entities run`)
  }

  end(id: string): this {
    const slot = this.running.get(id)
    if (slot !== undefined) this.#strategy.remove(slot)
    this.running.delete(id)
    return this
  }

  get ids(): string {
    return [...this.running.keys()].sort().join(' ')
  }

  /** Messages that found their entity running, in percent. */
  get hitRate(): number {
    return (100 * this.hits) / this.messages
  }
}

const ORDERS: readonly PassivationOrder[] = [
  'LeastRecentlyUsed',
  'LeastFrequentlyUsed',
  'MostRecentlyUsed',
  'TinyLfu',
]

describe('passivation at the entity limit', () => {
  it('with LeastRecentlyUsed stops the entity that has been idle the longest', () => {
    const node = new Node('LeastRecentlyUsed', 3).tell('a', 'b', 'c', 'a', 'd')

    expect(node.ids).toBe('a c d')
    expect(node.end('c').tell('e').ids).toBe('a d e')
  })

  it('with LeastFrequentlyUsed stops the least used entity, and the least recently used among equals', () => {
    const node = new Node('LeastFrequentlyUsed', 3).tell('a', 'a', 'b', 'b', 'c', 'd')
    expect(node.ids).toBe('a b d')

    node.tell('d', 'd', 'e')
    expect(node.ids).toBe('b d e')

    node.end('e').end('b').tell('f', 'g', 'h')
    expect(node.ids).toBe('d g h')
  })

  it('with MostRecentlyUsed stops the entity used last, which gives a better hit rate than LeastRecentlyUsed on cyclic access', () => {
    const node = new Node('MostRecentlyUsed', 3).tell('a', 'b', 'c', 'a', 'd')
    expect(node.ids).toBe('b c d')
    expect(node.end('d').tell('e', 'f').ids).toBe('b c f')

    const round = Array.from({ length: 100 }, (_, i) => i)
    const rateOf = (order: PassivationOrder) => {
      const inTurn = new Node(order, 50)
      for (let i = 0; i < 20; i++) inTurn.tell(...round)
      return inTurn.hitRate
    }
    expect(rateOf('LeastRecentlyUsed')).toBe(0)
    expect(rateOf('MostRecentlyUsed')).toBeGreaterThan(45)
  })

  it('with TinyLfu keeps almost all frequently used entities when many others are each used once', () => {
    const node = new Node('TinyLfu', 100)
    const regulars = Array.from({ length: 90 }, (_, i) => `regular-${i}`)
    for (let i = 0; i < 5; i++) node.tell(...regulars)
    for (let i = 0; i < 300; i++) node.tell(`visitor-${i}`)

    expect(regulars.filter((id) => node.running.has(id)).length).toBeGreaterThan(85)
  })

  it.each(ORDERS)(
    'does not stop the entity that has just started, even with a limit of one (%s)',
    (order) => {
      for (const max of [1, 2, 3, 10]) {
        const node = new Node(order, max).tell('a', 'a', 'a', 'b')
        for (let i = 0; i < 20; i++) {
          node.tell('a', 'a', i)
          expect(node.running.has(String(i))).toBe(true)
        }
      }
    },
  )

  it.each(ORDERS)(
    'keeps the number of running entities within the limit under random use (%s)',
    (order) => {
      const below = draws(7)
      for (const max of [1, 2, 3, 10, 50]) {
        const node = new Node(order, max)
        for (let i = 0; i < 3_000; i++) {
          const id = String(Math.min(below(80), below(80)))
          if (below(10) === 0) node.end(id)
          else node.tell(id)
        }
        expect(node.running.size).toBeGreaterThan(max / 2)
      }
    },
  )
})

describe('the hit rate of passivation strategies with a limit of 500 entities', () => {
  type Load = (i: number, below: (bound: number) => number) => number

  /** In percent, of the second half of the messages: LRU, LFU, TinyLfu. */
  const rates = (load: Load, messages = 60_000): readonly [number, number, number] => {
    const below = draws(42)
    const ids = Array.from({ length: messages }, (_, i) => load(i, below))
    const rateOf = (order: PassivationOrder): number => {
      const node = new Node(order, 500).tell(...ids.slice(0, messages / 2))
      node.hits = node.messages = 0
      return node.tell(...ids.slice(messages / 2)).hitRate
    }
    return [rateOf('LeastRecentlyUsed'), rateOf('LeastFrequentlyUsed'), rateOf('TinyLfu')]
  }

  it('is higher for TinyLfu than for LRU, and no more than one point below LFU, under a Zipf distribution', () => {
    const [lru, lfu, tinyLfu] = rates((_, below) => skewed(below))

    expect(tinyLfu).toBeGreaterThan(lru + 5)
    expect(tinyLfu).toBeGreaterThan(lfu - 1)
  })

  it('is higher for TinyLfu than for LRU when periodic scans interrupt a Zipf distribution', () => {
    const [lru, , tinyLfu] = rates((i, below) =>
      i % 10_000 < 2_000 ? (i * 7) % 20_000 : skewed(below),
    )

    expect(tinyLfu).toBeGreaterThan(lru + 5)
  })

  it('is much higher for TinyLfu than for LFU, and close to LRU, when the popular entities change periodically', () => {
    const [lru, lfu, tinyLfu] = rates(
      (i, below) => (skewed(below) + Math.floor(i / 10_000) * 3_000) % 20_000,
    )

    expect(tinyLfu).toBeGreaterThan(lfu + 15)
    expect(tinyLfu).toBeGreaterThan(lru - 4)
  })

  it(
    'is much higher for TinyLfu than for LFU, and close to LRU, when only the newest entities are popular',
    { tags: 'long' },
    () => {
      const [lru, lfu, tinyLfu] = rates((i, below) => (i >> 2) - below(400) + 20_000, 160_000)

      expect(tinyLfu).toBeGreaterThan(lfu + 40)
      expect(tinyLfu).toBeGreaterThan(lru - 5)
    },
  )
})

/** About one in the number of the entity: Zipf's law. */
function skewed(below: (bound: number) => number): number {
  return Math.floor(20_000 ** (below(1_000_000) / 1_000_000)) - 1
}

/** A generator of whole numbers; the same for the same seed (mulberry32). */
function draws(seed: number): (bound: number) => number {
  let state = seed
  return (bound) => {
    state = (state + 0x6d2b79f5) | 0
    let t = Math.imul(state ^ (state >>> 15), 1 | state)
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t
    return Math.floor((((t ^ (t >>> 14)) >>> 0) / 4_294_967_296) * bound)
  }
}
