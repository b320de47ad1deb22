import { KeyedRandom } from '@troupe/testkit/spi'
import { TestCluster } from '@troupe/testkit/cluster'
import { type Fault, type FaultPlan, faults } from '@troupe/testkit/simulation'
import { describe, expect, it } from 'vitest'

const nodes = ['a', 'b', 'c', 'd', 'e']
const plans = Array.from({ length: 200 }, (_, seed) =>
  faults.plan(new KeyedRandom(seed), { nodes, duration: '60s' }),
)
const endOf = (fault: Fault): number => fault.atMs + ('forMs' in fault ? fault.forMs : 0)

describe('faults.plan', () => {
  it('returns the same plan for the same seed, and a different plan for another seed', () => {
    const [one, again, other] = [7, 7, 8].map((seed) =>
      faults.plan(new KeyedRandom(seed), { nodes, count: 10 }),
    )

    expect(again).toEqual(one)
    expect(other).not.toEqual(one)
  })

  it('starts and ends every fault within the given duration', () => {
    for (const { faults: each } of plans) {
      for (const fault of each) {
        expect(fault.atMs).toBeGreaterThanOrEqual(0)
        expect(endOf(fault)).toBeLessThanOrEqual(60_000)
      }
    }
  })

  it('sorts faults by start time', () => {
    for (const { faults: each } of plans) {
      const starts = each.map(({ atMs }) => atMs)
      expect(starts).toEqual([...starts].sort((a, b) => a - b))
    }
  })

  it('includes each default kind of fault for some seeds and omits it for others', () => {
    for (const kind of ['Partition', 'OneWayCut', 'Slow', 'BreakLinks', 'Crash']) {
      const having = plans.filter((plan) => plan.faults.some(({ type }) => type === kind))

      expect(having.length).toBeGreaterThan(30)
      expect(having.length).toBeLessThan(170)
    }
  })

  it('includes only the requested kinds of faults', () => {
    const plan = faults.plan(new KeyedRandom(1), { nodes, kinds: ['Slow'], count: 20 })

    expect(plan.faults.map(({ type }) => type)).toEqual(Array.from({ length: 20 }, () => 'Slow'))
  })

  it('crashes at most a minority of five nodes at a time', () => {
    for (let seed = 0; seed < 50; seed++) {
      const plan = faults.plan(new KeyedRandom(seed), { nodes, kinds: ['Crash'], count: 30 })
      for (const { atMs } of plan.faults) {
        const down = plan.faults.filter((each) => each.atMs <= atMs && atMs <= endOf(each))

        expect(down.length).toBeLessThanOrEqual(2)
      }
    }
  })

  it('assigns every node to exactly one of the two or three groups of a partition', () => {
    const groups = plans.flatMap((plan) =>
      plan.faults.flatMap((fault) => (fault.type === 'Partition' ? [fault.groups] : [])),
    )

    expect(groups.length).toBeGreaterThan(100)
    for (const each of groups) expect(each.flat().sort()).toEqual(nodes)
    expect(new Set(groups.map(({ length }) => length))).toEqual(new Set([2, 3]))
  })

  it('keeps the same first ten faults when its `count` option is raised from 10 to 11', () => {
    const ten = faults.plan(new KeyedRandom(3), { nodes, kinds: ['Slow', 'OneWayCut'], count: 10 })
    const more = faults.plan(new KeyedRandom(3), { nodes, kinds: ['Slow', 'OneWayCut'], count: 11 })

    expect(more.faults).toEqual(expect.arrayContaining([...ten.faults]))
  })

  it.each([[['a']], [['a', 'b']]])(
    'crashes only one node at a time in a cluster of one or two nodes: %j',
    (few) => {
      const { faults: crashes } = faults.plan(new KeyedRandom(1), {
        nodes: few,
        kinds: ['Crash'],
        count: 10,
      })

      expect(crashes.length).toBeGreaterThan(0)
      for (const { atMs } of crashes) {
        expect(crashes.filter((each) => each.atMs <= atMs && atMs <= endOf(each))).toHaveLength(1)
      }
    },
  )
})

describe('faults.play', () => {
  const play = async (cluster: TestCluster, ...planned: readonly Fault[]): Promise<void> => {
    const plan: FaultPlan = { durationMs: 10_000, faults: planned }
    await cluster.run(faults.play(cluster, plan))
  }

  it('cuts and heals a link at the planned times', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const { clock, network } = cluster
    const start = clock.now
    const isCutAt = async (atMs: number): Promise<boolean> => {
      await clock.advance(start + atMs - clock.now)
      return network.isCut('a', 'b')
    }

    const playing = play(cluster, {
      type: 'OneWayCut',
      atMs: 1_000,
      forMs: 2_000,
      from: 'a',
      to: 'b',
    })

    expect([
      await isCutAt(999),
      await isCutAt(1_001),
      await isCutAt(2_999),
      await isCutAt(3_001),
    ]).toEqual([false, true, true, false])
    await playing
    expect(clock.now - start).toBe(10_000)
  })

  it('crashes a node and restarts it as planned', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [, b] = cluster.nodes

    const playing = play(cluster, {
      type: 'Crash',
      atMs: 1_000,
      forMs: 500,
      node: 'b',
      losesDisk: false,
    })
    await cluster.clock.advance(1_200)
    const during = b.isRunning
    await playing

    expect(during).toBe(false)
    expect(b.incarnation).toBe(2)
  })

  it('restarts a node that was downed, even after the plan has ended', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a] = cluster.nodes
    await play(cluster)

    cluster.network.partition(['a'], ['b', 'c'])
    await cluster.clock.until(() => a.incarnation === 2)
    cluster.network.heal()

    await cluster.clock.until(() => cluster.isFormed())
  })

  it('ends with the network healed and all nodes running, even if the test injected faults outside the plan', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    cluster.network.cutOneWay('b', 'a')
    cluster.nodes[0].crash()

    await play(cluster)

    expect(cluster.network.isCut('b', 'a')).toBe(false)
    expect(cluster.nodes.every(({ isRunning }) => isRunning)).toBe(true)
  })
})
