import { describe, expect, it } from 'vitest'
import { nodeKey } from '../node-address.ts'
import { Heartbeats } from './heartbeats.ts'

const node = (name: string, uid = `uid-${name}`) => ({ address: `${name}:1`, uid })
const SETTINGS = {
  phiThreshold: 8,
  acceptablePauseMs: 3_000,
  heartbeatIntervalMs: 1_000,
  monitoredBy: 9,
}
const NOBODY: ReadonlySet<string> = new Set()

function monitor(names: readonly string[], monitoredBy = 9): Heartbeats {
  const heartbeats = new Heartbeats(node('self'), { ...SETTINGS, monitoredBy })
  heartbeats.membersChanged([node('self'), ...names.map((name) => node(name))], NOBODY, 0)
  return heartbeats
}

const addresses = (heartbeats: Heartbeats): readonly string[] =>
  heartbeats.watched.map(({ address }) => address).sort()

describe('Heartbeats.hasHeardAll', () => {
  it('returns true only if every peer that is not suspected of failure has recently replied to a heartbeat', () => {
    const heartbeats = monitor(['a', 'b'])
    heartbeats.answered(node('a'), 1_000)
    expect(heartbeats.hasHeardAll(1_400)).toBe(true)
    expect(heartbeats.hasHeardAll(1_600)).toBe(false)
    expect(heartbeats.hasHeardAll(1_600, 1_700)).toBe(true)

    for (let now = 2_000; now <= 9_000; now += 1_000) heartbeats.answered(node('a'), now)
    heartbeats.check(9_000)

    expect(heartbeats.hasHeardAll(9_100)).toBe(true)
  })
})

describe('the monitoring ring of Heartbeats', () => {
  it('makes a node monitor all other nodes of a small cluster, but not itself', () => {
    expect(addresses(monitor(['a', 'b', 'c']))).toEqual(['a:1', 'b:1', 'c:1'])
    expect(addresses(monitor([]))).toEqual([])
  })

  it('has each node of a 50-node cluster monitored by exactly the number of peers set in monitoredBy', () => {
    const nodes = Array.from({ length: 50 }, (_, i) => node(`n${i}`))
    const watchers = new Map<string, number>()
    for (const self of nodes) {
      const heartbeats = new Heartbeats(self, { ...SETTINGS, monitoredBy: 5 })
      heartbeats.membersChanged(nodes, NOBODY, 0)
      for (const { address } of heartbeats.watched) {
        watchers.set(address, (watchers.get(address) ?? 0) + 1)
      }
    }

    expect(new Set(watchers.values())).toEqual(new Set([5]))
    expect(watchers.size).toBe(50)
  })

  it('selects the same peers after many joins and removals as a ring built from the current members', () => {
    const present = new Set(Array.from({ length: 30 }, (_, i) => i))
    const heartbeats = monitor([], 4)
    for (let step = 0; step < 300; step++) {
      const number = (step * 37) % 60
      if (!present.delete(number)) present.add(number)
      const names = [...present].map((each) => `n${each}`)
      const all = ['self', ...names].map((name) => node(name))
      heartbeats.membersChanged(all, NOBODY, 0)
      expect(addresses(heartbeats)).toEqual(addresses(monitor(names, 4)))
    }
  })

  it('keeps monitoring unreachable peers, but does not count them toward the monitoredBy limit', () => {
    const heartbeats = monitor(['a', 'b', 'c', 'd', 'e', 'f'], 2)
    const before = heartbeats.watched

    const all = [node('self'), ...['a', 'b', 'c', 'd', 'e', 'f'].map((name) => node(name))]
    heartbeats.membersChanged(all, new Set(before.map(nodeKey)), 0)

    expect(heartbeats.watched).toHaveLength(4)
    expect(heartbeats.watched).toEqual(expect.arrayContaining([...before]))
  })

  it('keeps monitoring a suspected peer after a membership update', () => {
    const heartbeats = monitor(['a', 'b', 'c', 'd'], 1)
    const [suspected] = heartbeats.watched
    if (suspected === undefined) throw new Error('somebody is watched')
    const all = ['self', 'a', 'b', 'c', 'd'].map((name) => node(name))
    heartbeats.tick(9_000)
    expect(heartbeats.check(9_000)).toEqual([{ node: suspected, isReachable: false }])

    heartbeats.membersChanged(all, new Set([nodeKey(suspected)]), 9_000)

    expect(heartbeats.watched).toContainEqual(suspected)
    expect(heartbeats.watched).toHaveLength(2)
  })

  it('stops monitoring a node that is no longer a member', () => {
    const heartbeats = monitor(['a', 'b'])

    heartbeats.membersChanged([node('self'), node('b')], NOBODY, 0)

    expect(addresses(heartbeats)).toEqual(['b:1'])
  })
})

describe('Heartbeats.check', () => {
  /** Ticks and answers every second up to `until`. */
  function play(heartbeats: Heartbeats, until: number): void {
    for (let now = 1_000; now <= until; now += 1_000) {
      for (const each of heartbeats.tick(now).to) heartbeats.answered(each, now)
      expect(heartbeats.check(now)).toEqual([])
    }
  }

  it('reports a silent peer as unreachable once, and as reachable once when it replies again', () => {
    const heartbeats = monitor(['a'])
    play(heartbeats, 10_000)

    const reports: object[] = []
    for (let now = 11_000; now <= 20_000; now += 1_000) {
      heartbeats.tick(now)
      reports.push(...heartbeats.check(now))
    }
    heartbeats.answered(node('a'), 20_500)
    reports.push(...heartbeats.check(21_000), ...heartbeats.check(21_500))

    expect(reports).toEqual([
      { node: node('a'), isReachable: false },
      { node: node('a'), isReachable: true },
    ])
  })

  it('reports a node that joins a single-node cluster as unreachable if it never replies', () => {
    const heartbeats = monitor([])
    expect(heartbeats.check(1_000)).toEqual([])
    heartbeats.membersChanged([node('self'), node('a')], NOBODY, 2_000)

    const reports: object[] = []
    for (let now = 2_000; now <= 9_000; now += 1_000) {
      heartbeats.tick(now)
      reports.push(...heartbeats.check(now))
    }

    expect(reports).toEqual([{ node: node('a'), isReachable: false }])
  })

  it('reports a peer as unreachable if only another incarnation at its address replies', () => {
    const heartbeats = monitor(['a'])
    play(heartbeats, 10_000)

    const reports: object[] = []
    for (let now = 11_000; now <= 20_000; now += 1_000) {
      heartbeats.tick(now)
      heartbeats.answered(node('a', 'another'), now)
      reports.push(...heartbeats.check(now))
    }

    expect(reports).toEqual([{ node: node('a'), isReachable: false }])
  })

  it('does not report any peer as unreachable just because the local process was paused', () => {
    const heartbeats = monitor(['a', 'b'])
    play(heartbeats, 10_000)

    heartbeats.tick(40_000)

    expect(heartbeats.check(40_000)).toEqual([])
    for (let now = 41_000; now <= 43_000; now += 1_000) heartbeats.tick(now)
    expect(heartbeats.check(43_000)).toEqual([])
  })

  it('reports a peer as unreachable if it stays silent after a pause of the local process', () => {
    const heartbeats = monitor(['a'])
    play(heartbeats, 10_000)
    heartbeats.tick(40_000)

    const reports: object[] = []
    for (let now = 41_000; now <= 46_000; now += 1_000) {
      heartbeats.tick(now)
      reports.push(...heartbeats.check(now))
    }

    expect(reports).toEqual([{ node: node('a'), isReachable: false }])
  })
})
