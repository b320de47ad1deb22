import { describe, expect, it } from 'vitest'
import { HashRing, hashOf, virtualNodeHash } from './hash-ring.ts'

const HASHES = Array.from({ length: 20_000 }, (_, i) => hashOf(`key-${i}`))

/** How many of the hashes each of `names` owns. */
const shares = (names: readonly string[], virtualNodes: number): number[] => {
  const ring = new HashRing(names, virtualNodes)
  const counts = names.map(() => 0)
  for (const hash of HASHES) {
    const place = ring.find(hash)
    counts[place] = (counts[place] ?? 0) + 1
  }
  return counts
}

describe('HashRing', () => {
  it('assigns every hash to the same owner if the ring has only one owner', () => {
    expect(shares(['a'], 1)).toEqual([HASHES.length])
  })

  it('assigns each hash to the same owner regardless of the order in which the owners are listed', () => {
    const names = ['a', 'b', 'c', 'd', 'e']
    const shuffled = ['d', 'a', 'e', 'c', 'b']
    const [one, other] = [new HashRing(names, 16), new HashRing(shuffled, 16)]

    expect(HASHES.map((hash) => names[one.find(hash)])).toEqual(
      HASHES.map((hash) => shuffled[other.find(hash)]),
    )
  })

  it('finds the same owner as a search of all points, and the first name where points are equal', () => {
    // The first two names have the same hash, and so the same points.
    const names = [
      'n3c03tljn',
      'n1r6k3qh1',
      'a',
      'a',
      ...Array.from({ length: 60 }, (_, i) => `node-${i}`),
    ]
    const points = names
      .flatMap((name, owner) =>
        Array.from({ length: 16 }, (_, i) => ({
          name,
          owner,
          hash: virtualNodeHash(hashOf(name), i + 1),
        })),
      )
      .sort((a, b) => a.hash - b.hash || (a.name < b.name ? -1 : Number(a.name > b.name)))
    const hashes = [0, 2 ** 32 - 1, ...points.flatMap(({ hash }) => [hash, hash + 1])]
    const ring = new HashRing(names, 16)

    expect(hashOf(names[0]!)).toBe(hashOf(names[1]!))
    expect(hashes.map((hash) => ring.find(hash))).toEqual(
      hashes.map((hash) => (points.find((point) => point.hash >= hash) ?? points[0])?.owner),
    )
  })

  it('moves hashes only to the new owner when an owner is added', () => {
    const before = ['a', 'b', 'c', 'd']
    const after = [...before, 'e']
    const [old, fresh] = [new HashRing(before, 64), new HashRing(after, 64)]
    const moved = HASHES.filter((hash) => before[old.find(hash)] !== after[fresh.find(hash)])

    expect(moved.every((hash) => after[fresh.find(hash)] === 'e')).toBe(true)
    expect(moved.length / HASHES.length).toBeGreaterThan(0.1)
    expect(moved.length / HASHES.length).toBeLessThan(0.3)
  })

  it('with 128 virtual nodes per owner, gives each of ten owners a share of the hashes within 34% of the mean', () => {
    const names = Array.from({ length: 10 }, (_, i) => `/user/worker-${i}`)

    expect(Math.max(...shares(names, 128))).toBeLessThan((HASHES.length / 10) * 1.34)
    expect(Math.min(...shares(names, 128))).toBeGreaterThan((HASHES.length / 10) * 0.66)
  })

  it('wraps around, so that the highest hash has the same owner as hash 0', () => {
    const names = ['a', 'b', 'c']
    const ring = new HashRing(names, 5)
    const owners = Array.from({ length: 4_096 }, (_, i) => ring.find((i * 2 ** 32) / 4_096))
    const changes = owners.filter((owner, i) => i > 0 && owner !== owners[i - 1])

    expect(new Set(owners)).toEqual(new Set([0, 1, 2]))
    expect(changes.length).toBeLessThanOrEqual(names.length * 5)
    expect(ring.find(2 ** 32 - 1)).toBe(ring.find(0))
  })

  it('splits the ring into at most virtualNodes ranges per owner', () => {
    for (const virtualNodes of [1, 2, 3]) {
      const ring = new HashRing(['a', 'b', 'c'], virtualNodes)
      const owners = Array.from({ length: 65_536 }, (_, i) => ring.find(i * 65_536))
      const starts = owners.filter((owner, i) => owner !== owners.at(i - 1))

      expect(new Set(owners).size).toBe(3)
      expect(starts.length).toBeLessThanOrEqual(3 * virtualNodes)
    }
  })

  it('accepts duplicate owner names, and rejects an empty list of owners', () => {
    expect(new HashRing(['a', 'a'], 4).find(7)).toBe(0)
    expect(() => new HashRing([], 4)).toThrow('1 to 1048576 owners, got 0')
  })
})

describe('hashOf', () => {
  it('returns fixed values for known strings, because nodes of different versions share hash rings', () => {
    expect(['', 'a', 'b', '/user/worker', 'ü'].map(hashOf)).toEqual([
      2872998923, 711464985, 3892561757, 2016298095, 2144625523,
    ])
  })

  it('spreads similar strings evenly over the 32-bit range, with few collisions', () => {
    const counts = Array.from({ length: 16 }, () => 0)
    for (const hash of HASHES) counts[hash >>> 28] = (counts[hash >>> 28] ?? 0) + 1

    expect(Math.min(...counts)).toBeGreaterThan(1_100)
    expect(Math.max(...counts)).toBeLessThan(1_400)
    expect(new Set(HASHES).size).toBeGreaterThan(19_990)
  })
})
