import { describe, expect, it } from 'vitest'
import { Xoshiro128 } from '../platform/random.ts'
import {
  compareRoutees,
  ConsistentHashingLogic,
  RandomLogic,
  RoundRobinLogic,
  type Routee,
  type RoutingLogic,
} from './routing-logic.ts'

/** `a`, or `a@node`. */
const routees = (...names: string[]): Routee[] =>
  names
    .map((name) => {
      const [path = '', address = ''] = name.split('@')
      return { path, address }
    })
    .toSorted(compareRoutees)

/** The names of whom `count` messages go to. */
const chosen = (logic: RoutingLogic<unknown>, among: readonly Routee[], count: number): string =>
  Array.from({ length: count }, () => among[logic.select('m')]?.path).join('')

describe('compareRoutees', () => {
  it('orders routees by path and then by address, so that adjacent routees are on different nodes', () => {
    expect(routees('b@1', 'a@2', 'b@2', 'a@1')).toEqual([
      { path: 'a', address: '1' },
      { path: 'a', address: '2' },
      { path: 'b', address: '1' },
      { path: 'b', address: '2' },
    ])
  })
})

describe('RoundRobinLogic', () => {
  const start = (...names: string[]) => {
    const logic = new RoundRobinLogic()
    let among = routees(...names)
    logic.update(among)
    return {
      next: (count: number) => chosen(logic, among, count),
      becomes: (...after: string[]) => {
        among = routees(...after)
        logic.update(among)
      },
    }
  }

  it('cycles through all routees in order', () => {
    expect(start('a', 'b', 'c').next(7)).toBe('abcabca')
  })

  it('skips no routee when a routee before the current position is removed', () => {
    const robin = start('a', 'b', 'c', 'd')
    expect(robin.next(2)).toBe('ab')

    robin.becomes('a', 'c', 'd')
    expect(robin.next(4)).toBe('cdac')
  })

  it('repeats no routee when a routee after the current position is removed', () => {
    const robin = start('a', 'b', 'c', 'd')
    expect(robin.next(1)).toBe('a')

    robin.becomes('a', 'b', 'd')
    expect(robin.next(3)).toBe('bda')
  })

  it('continues with the following routee when the routee that was next is removed', () => {
    const robin = start('a', 'b', 'c')
    expect(robin.next(1)).toBe('a')

    robin.becomes('a', 'c')
    expect(robin.next(3)).toBe('cac')
  })

  it('wraps around to the first routee when the last routee was next and is removed', () => {
    const robin = start('a', 'b', 'c')
    expect(robin.next(2)).toBe('ab')

    robin.becomes('a', 'b')
    expect(robin.next(2)).toBe('ab')
  })

  it('keeps its position in the rotation when routees are inserted before that position', () => {
    const robin = start('b', 'd')
    expect(robin.next(1)).toBe('b')

    robin.becomes('a', 'b', 'c', 'd')
    expect(robin.next(4)).toBe('dabc')
  })

  it('starts with the first new routee when all routees are replaced', () => {
    const robin = start('a', 'b', 'c')
    robin.next(1)

    robin.becomes('x', 'y')
    expect(robin.next(3)).toBe('xyx')
  })
})

describe('RandomLogic', () => {
  it('chooses each routee about equally often', () => {
    const logic = new RandomLogic(new Xoshiro128(new Uint32Array([1, 2, 3, 4]), noBytes))
    logic.update(routees('a', 'b', 'c', 'd'))
    const counts = [0, 0, 0, 0]
    for (let i = 0; i < 8_000; i++) {
      const place = logic.select()
      counts[place] = (counts[place] ?? 0) + 1
    }

    expect(counts).toHaveLength(4)
    for (const count of counts) expect(Math.abs(count - 2_000)).toBeLessThan(150)
  })

  it('never chooses a removed routee', () => {
    const logic = new RandomLogic(new Xoshiro128(new Uint32Array([1, 2, 3, 4]), noBytes))
    logic.update(routees('a', 'b', 'c'))
    logic.update(routees('a', 'b'))

    for (let i = 0; i < 1_000; i++) expect(logic.select()).toBeLessThan(2)
  })
})

describe('ConsistentHashingLogic', () => {
  const keys = Array.from({ length: 2_000 }, (_, i) => `user-${i}`)
  const placed = (among: readonly Routee[]): Map<string, string> => {
    const logic = new ConsistentHashingLogic<string>((key) => key, 64)
    logic.update(among)
    const name = (place: number) => `${among[place]?.path}@${among[place]?.address}`
    return new Map(keys.map((key) => [key, name(logic.select(key))]))
  }

  it('chooses the same routee for messages with the same key', () => {
    const logic = new ConsistentHashingLogic<string>((message) => message.charAt(0), 64)
    logic.update(routees('a', 'b', 'c', 'd'))

    const first = logic.select('x1')
    expect(['x2', 'x3', 'x'].map((message) => logic.select(message))).toEqual([first, first, first])
  })

  it('spreads keys over all routees', () => {
    expect(new Set(placed(routees('a', 'b', 'c', 'd')).values()).size).toBe(4)
  })

  it('moves only the keys of a removed routee', () => {
    const before = placed(routees('a@1', 'b@1', 'c@1', 'c@2'))
    const after = placed(routees('a@1', 'b@1', 'c@1'))

    for (const key of keys) {
      if (before.get(key) !== 'c@2') expect(after.get(key)).toBe(before.get(key))
    }
  })

  it('distinguishes routees that have the same path on different nodes', () => {
    expect(new Set(placed(routees('w@1', 'w@2', 'w@3')).values()).size).toBe(3)
  })

  it('selects from the new routees as soon as the list of routees is updated', () => {
    const logic = new ConsistentHashingLogic<string>((key) => key, 64)
    logic.update(routees('a', 'b', 'c'))
    for (const key of keys) logic.select(key)
    logic.update(routees('b'))

    expect(keys.every((key) => logic.select(key) === 0)).toBe(true)
  })
})

function noBytes(): never {
  throw new Error('these draws need no bytes')
}
