import { expect, it } from 'vitest'
import { forSeeds } from './machines.test-support.ts'
import { heapBytesOf, Holding, type Kind, Memory } from './memory.ts'

function holdersOf(memory: Memory) {
  const released: string[] = []
  const busy = new Set<string>()
  const holdings = new Map<string, Holding>()
  const use = (name: string, kind: Kind, bytes: number) => {
    const release = () => !busy.has(name) && released.push(name) > 0
    if (!holdings.has(name)) holdings.set(name, new Holding({ release }))
    memory.use(holdings.get(name)!, kind, bytes)
  }
  return { released, busy, holdings, use }
}

it('Memory evicts entities that have no state first, and then the least recently used idle entity', () => {
  const memory = new Memory(100)
  const { released, busy, use } = holdersOf(memory)
  for (const name of ['a', 'b', 'c', 'd', 'a']) use(name, 'Stored', 20)
  use('unknown', 'Empty', 20)
  busy.add('b')
  expect(released).toEqual([])
  use('e', 'Stored', 40)

  expect(released).toEqual(['unknown', 'c'])
  expect([memory.bytes, memory.evictions]).toEqual([100, 2])
})

it('Memory limits caches to a quarter of the memory budget', () => {
  const { released, busy, use } = holdersOf(new Memory(100))
  for (const name of ['rows', 'view', 'split']) use(name, 'Cache', 10)
  expect(released).toEqual(['rows'])
  busy.add('a')
  use('a', 'Stored', 90)

  expect(released).toEqual(['rows', 'view'])
})

it('Memory.bytes equals the total size of the entities and caches that have not been evicted or freed', () => {
  forSeeds(10, (dice) => {
    const memory = new Memory(1_000)
    const { released, holdings, use } = holdersOf(memory)
    const model = new Map<string, number>()
    for (let i = 0; i < 200; i++) {
      const [name, bytes] = [`${dice.below(20)}`, dice.below(300)]
      if (model.has(name) && dice.oneIn(4)) {
        memory.free(holdings.get(name)!)
        model.delete(name)
      } else {
        model.set(name, bytes)
        use(name, dice.pick(['Cache', 'Empty', 'Stored'] as const), bytes)
      }
      for (const each of released.splice(0)) model.delete(each)

      expect(memory.bytes).toBe([...model.values()].reduce((a, b) => a + b, 0))
      expect(memory.bytes).toBeLessThanOrEqual(1_000)
    }
  })
})

it('heapBytesOf counts one byte per character for Latin-1 text, and two for other text', () => {
  expect(['café', 'caf€'].map(heapBytesOf)).toEqual([4, 8])
})
