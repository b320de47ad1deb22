import { describe, expect, it } from 'vitest'
import { frozen } from './frozen.ts'

const sample = () => ({
  list: [{ count: 1 }],
  at: new Date(0),
  roles: new Set([{ name: 'admin' }]),
  limits: new Map([['day', { count: 1 }]]),
})
type Sample = ReturnType<typeof sample>

describe('frozen', () => {
  it.each<[string, (data: Sample) => unknown]>([
    ['a nested property', ({ list }) => list[0]!.count++],
    ['push', ({ list }) => list.push({ count: 2 })],
    ['a setter of Date', ({ at }) => at.setUTCFullYear(2000)],
    ['Set.add', ({ roles }) => roles.add({ name: 'guest' })],
    ['Set.clear', ({ roles }) => roles.clear()],
    ['an element of a Set', ({ roles }) => roles.forEach((role) => (role.name = 'guest'))],
    ['Map.set', ({ limits }) => limits.set('week', { count: 7 })],
    ['Map.delete', ({ limits }) => limits.delete('day')],
    ['Map.getOrInsert', ({ limits }) => limits.getOrInsert('week', { count: 7 })],
    [
      'Map.getOrInsertComputed',
      ({ limits }) => limits.getOrInsertComputed('week', () => ({ count: 7 })),
    ],
    ['a value of a Map', ({ limits }) => limits.get('day')!.count++],
  ])('refuses a change through %s', (_, change) => {
    const data = frozen(sample()) as Sample

    expect(() => change(data)).toThrow(TypeError)
    expect(data).toStrictEqual(sample())
  })

  it('returns data without bytes itself, and leaves a clone of it changeable', () => {
    const data = sample()
    expect(frozen(data)).toBe(data)
    expect(frozen(data)).toBe(data)

    expect(structuredClone(data).limits.set('week', { count: 7 }).size).toBe(2)
  })

  it.each<[string, (bytes: Uint8Array) => unknown, (data: never) => Uint8Array]>([
    ['alone', (bytes) => bytes, (bytes) => bytes],
    ['in an object', (bytes) => ({ bytes }), ({ bytes }) => bytes],
    ['in an array', (bytes) => [NaN, [bytes]], (list) => list[1][0]],
    ['in a Set', (bytes) => new Set([bytes]), (set) => [...(set as Set<Uint8Array>)][0]!],
    [
      'as the key of a Map',
      (bytes) => new Map([[bytes, 1]]),
      (map) => [...(map as Map<Uint8Array, 1>).keys()][0]!,
    ],
    [
      'as the value of a Map',
      (bytes) => new Map([[1, bytes]]),
      (map) => (map as Map<1, Uint8Array>).get(1)!,
    ],
  ])('copies bytes for each read: %s', (_, wrap, unwrap) => {
    const stored = wrap(Buffer.of(1))
    for (const _read of [1, 2]) unwrap(frozen(stored) as never).fill(9)

    expect(frozen(stored)).toStrictEqual(wrap(Buffer.of(1)))
  })

  it('freezes the copy around bytes, and shares the parts that have none', () => {
    const stored = { photo: Uint8Array.of(1), address: { city: 'Rome' } }
    const view = frozen(stored) as typeof stored

    expect(view).toSatisfy(Object.isFrozen)
    expect(view.address).toBe(stored.address)
  })
})
