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
  heartbeats.onMembersChanged([node('self'), ...names.map((name) => node(name))], NOBODY, 0)
  return heartbeats
}

const addresses = (heartbeats: Heartbeats): readonly string[] =>
  heartbeats.monitoredNodes.map(({ address }) => address).sort()

describe('Heartbeats.haveAllReplied', () => {
  it('returns true only if every peer that is not suspected of failure has recently replied to a heartbeat', () => {
    const heartbeats = monitor(['a', 'b'])
    heartbeats.onHeartbeatReply(node('a'), 1_000)
    expect(heartbeats.haveAllReplied(1_400)).toBe(true)
    expect(heartbeats.haveAllReplied(1_600)).toBe(false)
    expect(heartbeats.haveAllReplied(1_600, 1_700)).toBe(true)

    for (let now = 2_000; now <= 9_000; now += 1_000) heartbeats.onHeartbeatReply(node('a'), now)
    heartbeats.takeReachabilityChanges(9_000)

    expect(heartbeats.haveAllReplied(9_100)).toBe(true)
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
      heartbeats.onMembersChanged(nodes, NOBODY, 0)
      for (const { address } of heartbeats.monitoredNodes) {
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
      heartbeats.onMembersChanged(all, NOBODY, 0)
      expect(addresses(heartbeats)).toEqual(addresses(monitor(names, 4)))
    }
  })

  it('keeps monitoring unreachable peers, but does not count them toward the monitoredBy limit', () => {
    const heartbeats = monitor(['a', 'b', 'c', 'd', 'e', 'f'], 2)
    const before = heartbeats.monitoredNodes

    const all = [node('self'), ...['a', 'b', 'c', 'd', 'e', 'f'].map((name) => node(name))]
    heartbeats.onMembersChanged(all, new Set(before.map(nodeKey)), 0)

    expect(heartbeats.monitoredNodes).toHaveLength(4)
    expect(heartbeats.monitoredNodes).toEqual(expect.arrayContaining([...before]))
  })

  it('keeps monitoring a suspected peer after a membership update', () => {
    const heartbeats = monitor(['a', 'b', 'c', 'd'], 1)
    const [suspected] = heartbeats.monitoredNodes
    if (suspected === undefined) throw new Error('somebody is watched')
    const all = ['self', 'a', 'b', 'c', 'd'].map((name) => node(name))
    heartbeats.tick(9_000)
    expect(heartbeats.takeReachabilityChanges(9_000)).toEqual([
      { node: suspected, isReachable: false },
    ])

    heartbeats.onMembersChanged(all, new Set([nodeKey(suspected)]), 9_000)

    expect(heartbeats.monitoredNodes).toContainEqual(suspected)
    expect(heartbeats.monitoredNodes).toHaveLength(2)
  })

  it('stops monitoring a node that is no longer a member', () => {
    const heartbeats = monitor(['a', 'b'])

    heartbeats.onMembersChanged([node('self'), node('b')], NOBODY, 0)

    expect(addresses(heartbeats)).toEqual(['b:1'])
  })
})

describe('Heartbeats.takeReachabilityChanges', () => {
  /** Ticks and answers every second up to `until`. */
  function play(heartbeats: Heartbeats, until: number): void {
    for (let now = 1_000; now <= until; now += 1_000) {
      for (const each of heartbeats.tick(now).to) heartbeats.onHeartbeatReply(each, now)
      expect(heartbeats.takeReachabilityChanges(now)).toEqual([])
    }
  }

  it('reports a silent peer as unreachable once, and as reachable once when it replies again', () => {
    const heartbeats = monitor(['a'])
    play(heartbeats, 10_000)

    const reports: object[] = []
    for (let now = 11_000; now <= 20_000; now += 1_000) {
      heartbeats.tick(now)
      reports.push(...heartbeats.takeReachabilityChanges(now))
    }
    heartbeats.onHeartbeatReply(node('a'), 20_500)
    reports.push(
      ...heartbeats.takeReachabilityChanges(21_000),
      ...heartbeats.takeReachabilityChanges(21_500),
    )

    expect(reports).toEqual([
      { node: node('a'), isReachable: false },
      { node: node('a'), isReachable: true },
    ])
  })

  it('reports a node that joins a single-node cluster as unreachable if it never replies', () => {
    const heartbeats = monitor([])
    expect(heartbeats.takeReachabilityChanges(1_000)).toEqual([])
    heartbeats.onMembersChanged([node('self'), node('a')], NOBODY, 2_000)

    const reports: object[] = []
    for (let now = 2_000; now <= 9_000; now += 1_000) {
      heartbeats.tick(now)
      reports.push(...heartbeats.takeReachabilityChanges(now))
    }

    expect(reports).toEqual([{ node: node('a'), isReachable: false }])
  })

  it('reports a peer as unreachable if only another incarnation at its address replies', () => {
    const heartbeats = monitor(['a'])
    play(heartbeats, 10_000)

    const reports: object[] = []
    for (let now = 11_000; now <= 20_000; now += 1_000) {
      heartbeats.tick(now)
      heartbeats.onHeartbeatReply(node('a', 'another'), now)
      reports.push(...heartbeats.takeReachabilityChanges(now))
    }

    expect(reports).toEqual([{ node: node('a'), isReachable: false }])
  })

  it('does not report any peer as unreachable just because the local process was paused', () => {
    const heartbeats = monitor(['a', 'b'])
    play(heartbeats, 10_000)

    heartbeats.tick(40_000)

    expect(heartbeats.takeReachabilityChanges(40_000)).toEqual([])
    for (let now = 41_000; now <= 43_000; now += 1_000) heartbeats.tick(now)
    expect(heartbeats.takeReachabilityChanges(43_000)).toEqual([])
  })

  it('reports a peer as unreachable if it stays silent after a pause of the local process', () => {
    const heartbeats = monitor(['a'])
    play(heartbeats, 10_000)
    heartbeats.tick(40_000)

    const reports: object[] = []
    for (let now = 41_000; now <= 46_000; now += 1_000) {
      heartbeats.tick(now)
      reports.push(...heartbeats.takeReachabilityChanges(now))
    }

    expect(reports).toEqual([{ node: node('a'), isReachable: false }])
  })
})
