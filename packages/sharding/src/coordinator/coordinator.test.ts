import { describe, expect, it } from 'vitest'
import { a, b, c, proxy, OPENS_AT, hostsOf, Script, withNodes } from './coordinator.test-support.ts'
import { firstEpochOf, type StoredHome } from './stored-homes.ts'

describe('an unallocated shard', () => {
  it('is allocated on request, and the allocation is stored before any region is notified', () => {
    const script = withNodes(a, b)
    script.holdsWrites = true

    expect(script.do(script.coordinator.onHomeRequest(b, 3)).said).toEqual(['store 3 A'])
    expect(script.written().said).toEqual(['A HostShard 3', 'B Home 3 A'])
  })

  it('is allocated only once when several regions request it while the allocation is being stored', () => {
    const script = withNodes(a, b)
    script.holdsWrites = true
    script.do(script.coordinator.onHomeRequest(b, 3))
    script.do(script.coordinator.onHomeRequest(a, 3)).do(script.coordinator.onHomeRequest(b, 3))

    expect(script.said).toEqual(['store 3 A'])
    expect(script.written().said).toEqual(['A HostShard 3', 'B Home 3 A'])
    expect(script.do(script.coordinator.onHomeRequest(a, 3)).said).toEqual(['A Home 3 A'])
  })

  it('goes to the node with the fewest shards, counting allocations that are still being stored', () => {
    const script = withNodes(a, b)
    script.holdsWrites = true
    for (const shard of [1, 2, 3, 4]) script.do(script.coordinator.onHomeRequest(a, shard))

    expect(script.said).toEqual(['store 1 A', 'store 2 B', 'store 3 A', 'store 4 B'])
  })

  it('is not allocated to a proxy, an unreachable node or a leaving node', () => {
    const script = withNodes(a, b, c)
    script.registered(proxy, { isHosting: false })
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b, c], { unreachable: [a] }), 0))
    script.do(script.coordinator.onRegionLeaving(b, 0))
    void script.said
    for (const shard of [1, 2, 3]) script.do(script.coordinator.onHomeRequest(proxy, shard))

    expect(script.said.filter((word) => word.startsWith('store'))).toEqual([
      'store 1 C',
      'store 2 C',
      'store 3 C',
    ])
  })

  it('is not allocated in a new cluster until hostsMin hosts are Up and registered', () => {
    const script = new Script({ hostsMin: 2 })
    script.do(script.coordinator.onHostsChanged(hostsOf([a]), 0)).registered(a)
    script.do(script.coordinator.onHomeRequest(a, 1)).do(script.coordinator.tick(60_000), 60_000)

    expect(script.said).toEqual(['A RegisterAck'])
    expect(script.registered(b, { now: 60_000 }).said).toEqual(['B RegisterAck'])
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0))
    expect(script.said).toContain('store 1 A')
  })

  it('has its new owner announced to all regions, including a region that registers later', () => {
    const script = withNodes(a, b, c)
    script.do(script.coordinator.onHomeRequest(b, 3))

    expect(script.said).toEqual(['store 3 A', 'A HostShard 3', 'B Home 3 A', 'C Home 3 A'])
    expect(script.registered(proxy, { isHosting: false }).said).toEqual([
      'P RegisterAck',
      'P Homes 3 A',
    ])
  })

  it('is not allocated on the request of a region that has not registered', () => {
    const script = withNodes(a)

    expect(script.do(script.coordinator.onHomeRequest(b, 1)).said).toEqual([])
  })
})

describe('a coordinator that takes over from a predecessor', () => {
  const stored = new Map<number, StoredHome>([
    [1, { home: { node: b, epoch: 7 }, epoch: 7 }],
    [2, { home: undefined, epoch: 9 }],
  ])

  it('replies with stored allocations at once, but allocates other shards only after all regions have registered', () => {
    const script = new Script({ stored, term: 2 })
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0)).registered(a)
    script.do(script.coordinator.onHomeRequest(a, 1)).do(script.coordinator.onHomeRequest(a, 5))

    expect(script.said).toEqual(['A RegisterAck', 'A Homes 1 B', 'A Home 1 B'])
    expect(script.registered(b, { hosted: [[1, 7]] }).said).toContain('store 5 A')
  })

  it('starts allocating after a timeout if a region does not register', () => {
    const script = new Script({ stored, term: 2 })
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0)).registered(a)
    script.do(script.coordinator.onHomeRequest(a, 5)).do(script.coordinator.tick(OPENS_AT - 1))

    expect(script.said).toEqual(['A RegisterAck', 'A Homes 1 B'])
    expect(script.do(script.coordinator.tick(OPENS_AT), OPENS_AT).said).toContain('store 5 A')
  })

  it('gives a newly allocated shard an epoch from the range of its own term, above the stored epochs', () => {
    const script = new Script({ stored, term: 2 })
    script
      .do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0))
      .registered(a)
      .registered(b)
    script.do(script.coordinator.onHomeRequest(a, 2))

    expect(script.epochOf(2)).toBeGreaterThanOrEqual(firstEpochOf(2))
  })

  it("gives a shard a higher epoch than the stored epoch, even if that is beyond the epoch range of the coordinator's term", () => {
    const latest = firstEpochOf(9)
    const script = new Script({
      stored: new Map([[1, { home: undefined, epoch: latest }]]),
      term: 2,
    })
    script.do(script.coordinator.onHostsChanged(hostsOf([a]), 0)).registered(a)
    script.do(script.coordinator.onHomeRequest(a, 1))

    expect(script.epochOf(1)).toBe(latest + 1)
  })

  it("sends HostShard to a shard's stored owner if that region registers without reporting the shard as hosted", () => {
    const script = new Script({ stored })

    expect(script.registered(b).said).toEqual(['B RegisterAck', 'B HostShard 1'])
  })

  it("makes a region a shard's owner if the region reports hosting the shard in a later epoch than the stored allocation", () => {
    const script = new Script({ stored })
    script.do(script.coordinator.onHostsChanged(hostsOf([b, c]), 0))
    script.registered(c, { hosted: [[1, 8]] }).registered(b)

    expect(script.said).toContain('store 1 C')
    expect(script.coordinator.homes.get(1)).toEqual({ node: c, epoch: 8 })
  })

  it('sends HandOff for shards that a registering region hosts but does not own (actor-ts #948, #953)', () => {
    const script = new Script({ stored })

    expect(
      script.registered(c, {
        hosted: [
          [1, 6],
          [2, 9],
        ],
      }).said,
    ).toEqual(['C RegisterAck', 'C Homes 1 B', 'C HandOff 1', 'C HandOff 2'])
  })

  it('sends NobodyTakesOver once all regions have registered as leaving', () => {
    const script = new Script({ stored, term: 2 })
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0))
    script.registered(a, { isLeaving: true })
    expect(script.said).toEqual(['A RegisterAck', 'A Homes 1 B'])

    script.registered(b, { hosted: [[1, 7]], isLeaving: true })
    expect(script.said).toContain('B NobodyTakesOver')
  })

  it('removedOwners lists the stored shard owners that are not cluster members', () => {
    const script = new Script({ stored })

    expect(script.coordinator.removedOwners((node) => node.uid !== 'B')).toEqual([b])
  })
})

describe('region registration', () => {
  it('is refused if the region has a different number of shards', () => {
    const { coordinator } = withNodes(a)
    const registration = {
      shards: 11,
      hosted: new Map(),
      isHosting: true,
      isLeaving: false,
      term: 0,
    }

    expect(coordinator.onRegister(b, registration, 0)).toEqual([
      { type: 'Send', to: b, message: { type: 'Refused', shards: 10 } },
    ])
  })
})
