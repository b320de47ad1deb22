import type { Link } from '@troupe/actor'
import { KeyedRandom } from '@troupe/testkit/spi'
import { TestCluster, World } from '@troupe/testkit/cluster'
import { type FaultKind, faults, type FaultPlan } from '@troupe/testkit/simulation'
import { describe, expect, it } from 'vitest'

/** A link from `a` to `b` that has opened, and what both ends hear with the moment in which they do. */
async function link(world = new World(1)) {
  const heard: string[] = []
  const at = (end: string) => ({
    onOpen: () => void heard.push(`${end} open`),
    onFrame: (frame: Uint8Array) => void heard.push(`${end} got ${frame.length}`),
    onDrain: () => {},
    onClose: (reason: string) => void heard.push(`${end} closed: ${reason}`),
  })
  let far: Link | undefined
  void world.network
    .portOf('b', () => true)
    .listen('b', 1, (accepted) => {
      far = accepted
      accepted.attach(at('b'))
    })
  const connect = (): Link => world.network.portOf('a', () => true).connect('b', 1, at('a'))
  const near = connect()
  await world.sleep(100)
  const after = async (ms: number): Promise<readonly string[]> => {
    await world.sleep(ms)
    return heard.splice(0)
  }
  heard.splice(0)
  return { world, network: world.network, near, far: far as unknown as Link, connect, after }
}

const frame = (length: number): Uint8Array => new Uint8Array(length)

describe('simulated network faults', () => {
  it('stall() holds the frames of an open link, while a new link can still open', async () => {
    const { network, near, connect, after } = await link()

    const undo = network.stall('a', 'b')
    near.send(frame(7))
    connect()
    const during = await after(5_000)
    undo()

    expect(during).toEqual(['a open'])
    expect(await after(100)).toEqual(['b got 7'])
  })

  it('halfOpen() closes one end of a link immediately, and the other end only when the fault is undone', async () => {
    const { network, near, after } = await link()

    const undo = network.halfOpen('b', 'a')
    near.send(frame(7))
    const during = await after(60_000)
    const buffered = near.bufferedBytes
    undo()

    expect(during).toEqual(['b closed: connection lost'])
    expect(buffered).toBe(7)
    expect(await after(100)).toEqual(['a closed: connection reset'])
  })

  it('refuse() rejects new connections, while open links keep working', async () => {
    const { network, near, connect, after } = await link()

    const undo = network.refuse('a', 'b')
    connect()
    near.send(frame(7))
    const during = await after(100)
    undo()
    connect()

    expect([...during].sort()).toEqual(['a closed: connection refused', 'b got 7'])
    expect(await after(100)).toEqual(['a open'])
  })

  it('limitBandwidth() delivers frames at the given rate, and promptly once the fault is undone', async () => {
    const { network, near, after } = await link()

    const undo = network.limitBandwidth(1_000, 'a', 'b')
    near.send(frame(1_000))
    near.send(frame(1_000))
    near.send(frame(100_000))
    const early = await after(900)
    const later = await after(200)
    const second = await after(1_000)
    undo()

    expect([early, later, second]).toEqual([[], ['b got 1000'], ['b got 1000']])
    expect(await after(100)).toEqual(['b got 100000'])
  })

  it("slowReader() leaves bytes in the sender's buffer, and does not slow the opposite direction", async () => {
    const { network, near, far, after } = await link()

    network.slowReader(1_000, 'b')
    for (let i = 0; i < 10; i++) near.send(frame(1_000))
    far.send(frame(1_000))
    const heard = await after(3_500)
    const buffered = near.bufferedBytes
    network.heal()

    expect(heard).toEqual(['a got 1000', 'b got 1000', 'b got 1000', 'b got 1000'])
    expect(buffered).toBe(7_000)
    expect(await after(100)).toHaveLength(7)
  })

  it('bridge() cuts two groups off from each other, while both still reach a third node', () => {
    const { network } = new World(1)

    network.bridge(['a'], ['c'])

    const ways = ['ac', 'ca', 'ab', 'bc'].map((way) => network.isCut(way.slice(0, 1), way.slice(1)))
    expect(ways).toEqual([true, true, false, false])
  })

  it('a bandwidth limit on one link does not change the delays of another link', async () => {
    const arrivals = async (isFaulty: boolean): Promise<number> => {
      const { world, network, near, after } = await link()
      if (isFaulty) network.limitBandwidth(1, 'c', 'd')
      near.send(frame(1))
      while ((await after(0.01)).length === 0);
      return world.now
    }

    expect(await arrivals(true)).toBe(await arrivals(false))
  })
})

describe('simulated machine faults', () => {
  it('slow() delays the scheduled tasks of only the slowed node, until the fault is undone', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const turn = async (node: typeof a): Promise<number> => {
      const start = cluster.clock.now
      await cluster.run(new Promise<void>((resolve) => node.system.platform.executor.soon(resolve)))
      return cluster.clock.now - start
    }

    const undo = b.slow(50)
    const [slow, usual] = [await turn(b), await turn(a)]
    undo()

    expect(Math.round(slow)).toBeGreaterThanOrEqual(50)
    expect([usual, await turn(b)]).toEqual([0, 0])
  })

  it('driftWall(), freezeWall() and jumpWall() change the wall clock of one node, but not its monotonic clock', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const { clock } = cluster
    const [a, b] = cluster.nodes
    const ahead = (): number => b.system.platform.clock.wallMs() - a.system.platform.clock.wallMs()

    const undo = b.driftWall(10_000)
    await clock.advance('100s')
    undo()
    const drifted = ahead()
    const thaw = b.freezeWall()
    await clock.advance('10s')
    thaw()
    const frozen = ahead()
    b.jumpWall(3_600_000)

    expect(drifted).toBeCloseTo(1_000, -1)
    expect(frozen).toBeCloseTo(-9_000, -1)
    expect(ahead()).toBeCloseTo(3_591_000, -1)
    expect(b.system.platform.clock.monotonicMs()).toBe(a.system.platform.clock.monotonicMs())
  })

  it('wallQuantumMs of 15 makes the wall clock report only multiples of 15 ms', async () => {
    await using cluster = await TestCluster.start({ nodes: 1, wallQuantumMs: 15 })
    const [a] = cluster.nodes
    const seen = new Set<number>()

    for (let i = 0; i < 60; i++) {
      seen.add(a.system.platform.clock.wallMs())
      await cluster.clock.advance(1)
    }

    expect(seen.size).toBeLessThanOrEqual(5)
    expect([...seen].every((ms) => ms % 15 === 0)).toBe(true)
  })
})

describe('simulated disk faults', () => {
  it('a Full disk fails writes with ENOSPC, keeps its files, and still allows reads and removals', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const { disk } = cluster.nodes[0]
    await cluster.run(disk.replace('file', frame(3)))

    const undo = disk.trouble({ type: 'Full' })
    await expect(cluster.run(disk.append('file', frame(1)))).rejects.toMatchObject({
      code: 'ENOSPC',
    })
    await expect(cluster.run(disk.replace('file', frame(1)))).rejects.toThrow('ENOSPC')
    const kept = await cluster.run(disk.read('file'))
    await cluster.run(disk.remove('file'))
    undo()
    await cluster.run(disk.append('file', frame(2)))

    expect(kept).toHaveLength(3)
    expect(await cluster.run(disk.read('file'))).toHaveLength(2)
    expect(disk.failed).toBe(2)
  })

  it('a Failing disk rejects some writes with EIO, and stores only the successful writes', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const { disk } = cluster.nodes[0]
    const undo = disk.trouble({ type: 'Failing', chance: 0.5 })
    let written = 0

    for (let i = 0; i < 40; i++) {
      const write = disk.append('file', frame(1)).then(() => written++)
      await cluster.run(
        write.catch((error: unknown) => expect(error).toMatchObject({ code: 'EIO' })),
      )
    }
    const failed = disk.failed
    undo()

    expect(failed).toBeGreaterThan(5)
    expect(written).toBe(40 - failed)
    expect(await cluster.run(disk.read('file'))).toHaveLength(written)
  })

  it('a Slow disk takes longer to complete a read', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const { disk } = cluster.nodes[0]
    const takes = async (): Promise<number> => {
      const start = cluster.clock.now
      await cluster.run(disk.read('file'))
      return cluster.clock.now - start
    }

    disk.trouble({ type: 'Slow', times: 1_000 })

    expect(await takes()).toBeGreaterThanOrEqual(100)
  })
})

describe('fault plans with the non-default kinds of faults', () => {
  const nodes = ['a', 'b', 'c', 'd', 'e']

  it('faults.plan includes each kind of fault for some seeds and omits it for others', () => {
    const seen = new Map<FaultKind, number>()
    for (let seed = 0; seed < 100; seed++) {
      const plan = faults.plan(new KeyedRandom(seed), { nodes, kinds: faults.kinds })
      for (const kind of new Set(plan.faults.map(({ type }) => type))) {
        seen.set(kind, (seen.get(kind) ?? 0) + 1)
      }
    }

    expect([...seen.keys()].sort()).toEqual([...faults.kinds].sort())
    expect(Math.max(...seen.values())).toBeLessThan(70)
  })

  it('faults.play runs every kind of fault, and the cluster forms again afterward', async () => {
    await using cluster = await TestCluster.start({ nodes: 5 })
    const drawn = faults.kinds.flatMap(
      (kind, i) =>
        faults.plan(new KeyedRandom(i), {
          nodes,
          kinds: [kind],
          count: 1,
          duration: '10s',
          lastsAtMost: '2s',
          crashedMax: 1,
        }).faults,
    )

    expect(new Set(drawn.map(({ type }) => type)).size).toBe(faults.kinds.length)
    await cluster.run(faults.play(cluster, { durationMs: 10_000, faults: drawn }))
    await cluster.clock.until(() => cluster.isFormed(), '120s')
  })

  it('a Flapping fault cuts and heals the partition once per period', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const { clock, network } = cluster
    const plan: FaultPlan = {
      durationMs: 5_000,
      faults: [
        { type: 'Flapping', atMs: 0, forMs: 4_000, periodMs: 1_000, groups: [['a'], ['b']] },
      ],
    }

    const playing = cluster.run(faults.play(cluster, plan))
    const seen: boolean[] = []
    for (let i = 0; i < 9; i++) {
      await clock.advance(i === 0 ? 250 : 500)
      seen.push(network.isCut('a', 'b'))
    }
    await playing

    expect(seen).toEqual([true, false, true, false, true, false, true, false, false])
  })

  it('a Swizzle fault isolates nodes one after another, and reconnects them in the order of its `mends` list', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const { clock, network } = cluster
    const plan: FaultPlan = {
      durationMs: 5_000,
      faults: [{ type: 'Swizzle', atMs: 0, forMs: 4_000, cuts: ['a', 'b'], mends: ['b', 'a'] }],
    }

    const playing = cluster.run(faults.play(cluster, plan))
    const seen: string[] = []
    for (let i = 0; i < 5; i++) {
      await clock.advance(i === 0 ? 500 : 1_000)
      seen.push(['a', 'b'].filter((name) => network.isCut(name, 'c')).join(''))
    }
    await playing

    expect(seen).toEqual(['a', 'ab', 'a', '', ''])
  })

  it('a plan with healsCoreOnly leaves only a chosen majority of the nodes running, and they form a cluster', async () => {
    await using cluster = await TestCluster.start({ nodes: 5 })
    const plan = faults.plan(new KeyedRandom(2), { nodes, duration: '5s', healsCoreOnly: true })
    const { core = [] } = plan

    await cluster.run(faults.play(cluster, plan))
    await cluster.clock.until(() => cluster.isFormed(core), '120s')

    expect(core.length).toBeGreaterThanOrEqual(3)
    expect(cluster.nodes.filter(({ isRunning }) => isRunning).map(({ name }) => name)).toEqual(core)
  })
})
