import { describe, expect, it } from 'vitest'
import {
  firstEpochOf,
  type HomesToStore,
  nextTerm,
  readHomes,
  removeClaim,
  type StoredValue,
  termOf,
  writeClaim,
  writeHomes,
} from './stored-homes.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }

class FakeMap extends Map<string, StoredValue> {
  put(key: string, value: StoredValue): void {
    this.set(key, value)
  }
  remove(key: string): void {
    this.delete(key)
  }
}

const at = (shard: number, node: typeof a, epoch: number): HomesToStore => ({
  shard,
  home: { node, epoch },
  epoch,
})

describe('stored shard allocations', () => {
  it("are read back as written, together with the coordinator's claim and term", () => {
    const map = new FakeMap()
    writeClaim(map, { node: b, term: 3 }, [])
    writeHomes(map, 3, [at(5, a, 301), { shard: 6, home: undefined, epoch: 302 }])

    expect(readHomes(map)).toEqual({
      term: 3,
      claims: [{ node: b, term: 3 }],
      homes: new Map([
        [5, { home: { node: a, epoch: 301 }, epoch: 301 }],
        [6, { home: undefined, epoch: 302 }],
      ]),
    })
  })

  it('resolve to the allocation from the later coordinator term, regardless of the order of the stored entries', () => {
    const map = new FakeMap()
    writeHomes(map, 4, [at(5, b, 401)])
    map.set('5|3', [399, a.address, a.uid])

    expect(readHomes(map).homes.get(5)?.home?.node).toEqual(b)
    expect(readHomes([...map].reverse()).homes.get(5)?.home?.node).toEqual(b)
  })

  it('overwrite the allocations of earlier coordinator terms only for the shards that are written again', () => {
    const map = new FakeMap()
    writeHomes(map, 1, [at(5, a, 101), at(6, a, 102)])
    writeHomes(map, 2, [at(5, b, 201)])

    expect([...map.keys()].sort()).toEqual(['5|2', '6|1'])
  })

  it('are not overridden by a late write from a coordinator with an earlier term (akka #28093)', () => {
    const map = new FakeMap()
    writeHomes(map, 4, [at(5, b, 401)])
    writeHomes(map, 3, [at(5, a, 399)])

    expect(readHomes(map).homes.get(5)?.home?.node).toEqual(b)
  })

  it('let readHomes report the coordinator term that wrote them, even if no coordinator claim is stored for that term', () => {
    const map = new FakeMap()
    writeHomes(map, 7, [at(5, a, 701)])

    expect(readHomes(map).term).toBe(7)
  })

  it('are read with malformed entries skipped', () => {
    const nonsense: [string, unknown][] = [
      ['5|x', [1]],
      ['|1', [1]],
      ['5|1', 'text'],
      ['6|1', []],
      ['7|1', [-1, 'a:1', 'A']],
      ['8|1', [1.5]],
      ['claim|A', ['many', 'a:1']],
      ['claim|B', [3]],
    ]

    expect(readHomes(nonsense)).toEqual({
      term: 0,
      claims: [],
      homes: new Map(),
    })
  })
})

describe('stored claims to the coordinator role', () => {
  it('can coexist for two nodes, because writeClaim removes only the claims that are passed to it as outdated', () => {
    const map = new FakeMap()
    const old = { node: { address: 'a:1', uid: 'before' }, term: 2 }
    writeClaim(map, old, [])
    writeClaim(map, { node: a, term: 3 }, [old])
    writeClaim(map, { node: b, term: 3 }, [old])
    expect(readHomes(map).claims).toEqual([
      { node: a, term: 3 },
      { node: b, term: 3 },
    ])

    removeClaim(map, a)
    expect(readHomes(map).claims).toEqual([{ node: b, term: 3 }])
  })
})

describe('shard epochs', () => {
  it('start higher in a newly founded cluster than in an earlier cluster, because coordinator terms are based on the clock', () => {
    const founded = Date.UTC(2025, 0, 1) / 1_000
    const term = nextTerm(0, founded)
    expect(nextTerm(term, founded)).toBe(term + 1)
    expect(nextTerm(term + 5, founded + 2)).toBe(term + 6)

    // A cluster that is founded a minute later, in which the one before made a million moves.
    expect(firstEpochOf(nextTerm(0, founded + 60))).toBeGreaterThan(firstEpochOf(term) + 1_000_000)
    const inYear2240 = Date.UTC(2240, 0, 1) / 1_000
    expect(Number.isSafeInteger(firstEpochOf(nextTerm(0, inYear2240)))).toBe(true)
  })
  it('are mapped to their coordinator term by termOf, which returns 0 for an impossible epoch', () => {
    expect(termOf(firstEpochOf(7))).toBe(7)
    expect(termOf(firstEpochOf(8) - 2)).toBe(7)
    expect(termOf(Number.MAX_SAFE_INTEGER)).toBe(0)
  })
})
