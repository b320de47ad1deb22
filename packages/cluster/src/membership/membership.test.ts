import { describe, expect, it } from 'vitest'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import {
  ALL_UP,
  INIT_JOIN,
  JOIN,
  three,
  TOMBSTONE_MS,
  Town,
  town,
} from './membership-town.test-support.ts'

describe('joining a cluster', () => {
  it('makes the founding node Up immediately, with upNumber 1', () => {
    const world = new Town()
    const a = world.add('a')

    world.do(a, (machine) => machine.startCluster(0))

    expect(world.at(a).selfMember).toMatchObject({ status: 'Up', upNumber: 1 })
  })

  it('makes all nodes Up in every view, each with a distinct upNumber', () => {
    const { town: world, a, b, c } = three()

    for (const node of [a, b, c]) expect(world.statuses(node)).toEqual(ALL_UP)
    const ages = [...world.at(a).gossip.members.values()].map(({ upNumber }) => upNumber)
    expect(new Set(ages)).toEqual(new Set([1, 2, 3]))
  })

  it('does not reuse the upNumber of a removed member, even if the leader changes', () => {
    const { town: world, nodes } = town('bcd')
    const [b, c, d] = nodes as [UniqueAddress, UniqueAddress, UniqueAddress]
    world.kill(d)
    world.do(c, (machine) => machine.observeReachability(d, false))
    world.do(c, (machine) => machine.down(d.address))
    world.rounds(3)
    const a = world.add('a')
    world.send(a, c, JOIN)
    world.rounds(3)
    expect(world.at(b).gossip.members.size).toBe(3)
    expect(world.at(a).selfMember?.upNumber).toBe(4)
  })

  it('keeps a new node Joining until all members have seen it', () => {
    const { town: world, a, b } = three()
    const d = world.add('d')

    world.send(d, a, JOIN)

    expect(world.statuses(a)['d']).toBe('Joining')
    world.do(a, (machine) => machine.leaderTick(0))
    expect(world.statuses(a)['d']).toBe('Joining')
    world.rounds(3)
    expect(world.statuses(b)['d']).toBe('Up')
  })

  it('InitJoin gets an InitJoinAck from a cluster member, and an InitJoinNack from a node that is not in a cluster', () => {
    const world = new Town()
    const [a, b] = [world.add('a'), world.add('b')]

    expect(world.at(a).receive(b, INIT_JOIN)).toMatchObject([{ message: { type: 'InitJoinNack' } }])
    world.do(a, (machine) => machine.startCluster(0))
    expect(world.at(a).receive(b, INIT_JOIN)).toMatchObject([{ message: { type: 'InitJoinAck' } }])
  })

  it('a member that repeats its Join request gets Welcome again', () => {
    const { town: world, a, b } = three()

    expect(world.at(a).receive(b, JOIN)).toMatchObject([{ to: b, message: { type: 'Welcome' } }])
  })

  it('is not possible through a member that is Exiting', () => {
    const { town: world, a, b } = three()
    const d = world.add('d')
    world.do(a, (machine) => machine.leave(b.address))
    world.rounds(3)

    expect(world.statuses(b)['b']).toBe('Exiting')
    expect(world.at(b).receive(d, JOIN)).toEqual([])
  })

  it('succeeds through another member if the first member contacted crashed before gossiping the join', () => {
    const { town: world, a, b, c } = three()
    const d = world.add('d')
    world.cut(c, a)
    world.cut(c, b)
    world.send(d, c, JOIN)
    world.kill(c)
    for (const node of [a, b]) world.do(node, (machine) => machine.observeReachability(c, false))
    world.do(a, (machine) => machine.down(c.address))
    world.rounds(3)
    expect(world.statuses(d)).toEqual({ ...ALL_UP, d: 'Joining' })

    world.send(d, a, JOIN)
    world.rounds(3)

    for (const node of [a, b, d])
      expect(world.statuses(node)).toEqual({ a: 'Up', b: 'Up', d: 'Up' })
  })
})

describe('a node that restarts at the same address', () => {
  it('replaces its previous incarnation without waiting for failure detection', () => {
    const { town: world, a, b, c } = three()
    world.kill(c)
    const again = world.add('c', 'uid-again')

    world.send(again, a, JOIN)
    expect(world.at(a).gossip.members.get(nodeKey(c))).toMatchObject({
      status: 'Down',
      isReplaced: true,
    })
    world.rounds(2)
    expect(world.at(b).gossip.members.has(nodeKey(c))).toBe(false)

    world.send(again, a, JOIN)
    world.rounds(3)
    expect(world.statuses(b)).toEqual(ALL_UP)
    expect(world.at(b).gossip.members.get(nodeKey(again))?.status).toBe('Up')
  })

  it('is never Up at the same time as its previous incarnation', () => {
    const { town: world, a, c } = three()
    world.kill(c)
    const again = world.add('c', 'uid-again')

    for (let i = 0; i < 5; i++) {
      world.send(again, a, JOIN)
      world.rounds(1)
      const there = [...world.at(a).gossip.members.values()].filter(
        ({ node, status }) => node.address === 'c:1' && status === 'Up',
      )
      expect(there.length).toBeLessThanOrEqual(1)
    }
    expect(world.at(a).gossip.members.get(nodeKey(again))?.status).toBe('Up')
  })
})

describe('Joining members whose only Up member crashes', () => {
  it('stay Joining, and shut down once the crashed member is downed', () => {
    const world = new Town()
    const [a, b, c] = [world.add('a'), world.add('b'), world.add('c')]
    world.do(c, (machine) => machine.startCluster(0))
    world.send(b, c, JOIN)
    world.send(a, c, JOIN)
    world.kill(c)

    for (const node of [a, b]) {
      world.do(node, (machine) => machine.observeReachability(c, false))
      world.do(node, (machine) => machine.leaderTick(0))
      expect(world.statuses(node)[node.address.slice(0, 1)]).toBe('Joining')
      expect(world.ended.size).toBe(0)
    }
    for (const node of [a, b]) {
      world.do(node, (machine) => machine.down(c.address))
    }
    for (const node of [a, b]) {
      world.do(node, (machine) => machine.leaderTick(0))
    }

    expect([...world.ended.values()]).toEqual(['removed', 'removed'])
  })
})

describe('two incarnations of a node that join through different members during a partition', () => {
  const doubled = () => {
    const { town: world, a, b, c } = three()
    const first = world.add('d', 'uid-first')
    const second = world.add('d', 'uid-second')
    world.cut(b, a)
    world.cut(b, c)
    world.send(first, b, JOIN)
    world.kill(first)
    world.send(second, a, JOIN)
    world.cuts.clear()
    return { world, a, b, c, first, second }
  }
  const status = (world: Town, at: UniqueAddress, of: UniqueAddress) =>
    world.at(at).gossip.members.get(nodeKey(of))?.status

  it('both stay Joining if neither is still running', () => {
    const { world, a, b, c, first, second } = doubled()
    world.kill(second)

    world.rounds(5)

    for (const node of [a, b, c]) {
      expect([status(world, node, first), status(world, node, second)]).toEqual([
        'Joining',
        'Joining',
      ])
    }
  })

  it('become a single member after the partition heals: the running incarnation becomes Up, and the other is removed', () => {
    const { world, a, b, c, first, second } = doubled()

    world.rounds(5)

    for (const node of [a, b, c, second]) {
      expect(status(world, node, first)).toBeUndefined()
      expect(status(world, node, second)).toBe('Up')
    }
  })

  it('can be downed individually by uid', () => {
    const { world, a, first, second } = doubled()
    world.kill(second)
    world.rounds(1)

    world.do(a, (machine) => machine.down(second.address, second.uid))

    expect([status(world, a, first), status(world, a, second)]).toEqual(['Joining', 'Down'])
  })
})

describe('leaving a cluster', () => {
  it('keeps the member Exiting until it confirms its exit, and then removes it', () => {
    const { town: world, a, b, c } = three()
    world.do(c, (machine) => machine.leave(c.address))
    world.rounds(3)
    expect(world.statuses(a)['c']).toBe('Exiting')
    world.rounds(5)
    expect(world.statuses(a)['c']).toBe('Exiting')

    world.do(c, (machine) => machine.onExitingDone())
    world.rounds(2)

    for (const node of [a, b]) expect(world.statuses(node)).toEqual({ a: 'Up', b: 'Up' })
  })

  it('notifies the leaving member as soon as the leader marks it Exiting', () => {
    const { town: world, a, c } = three()
    world.do(c, (machine) => machine.leave(c.address))
    world.rounds(1)
    while (world.statuses(a)['c'] !== 'Exiting') world.rounds(1)

    expect(world.statuses(c)['c']).toBe('Exiting')
  })

  it('the leader can leave too, and is then removed by the next leader', () => {
    const { town: world, a, b, c } = three()
    world.do(a, (machine) => machine.leave(a.address))
    world.rounds(3)
    expect(world.statuses(b)['a']).toBe('Exiting')
    expect(world.at(b).leader).toEqual(b)

    world.do(a, (machine) => machine.onExitingDone())
    world.rounds(2)

    for (const node of [b, c]) expect(world.statuses(node)).toEqual({ b: 'Up', c: 'Up' })
  })

  it('notifies the other members immediately when the leader marks itself Exiting', () => {
    const { town: world, a, b, c } = three()
    allKnowThatItLeaves(world, a)

    world.do(a, (machine) => machine.leaderTick(world.now))

    for (const node of [b, c]) expect(world.statuses(node)['a']).toBe('Exiting')
  })

  it('a leader that has exited is removed without failure detection, even if the other members never saw it as Exiting', () => {
    const { town: world, a, b, c } = three()
    allKnowThatItLeaves(world, a)
    world.cut(a, b)
    world.cut(a, c)
    world.do(a, (machine) => machine.leaderTick(world.now))
    world.cuts.clear()
    expect([a, b].map((node) => world.statuses(node)['a'])).toEqual(['Exiting', 'Leaving'])

    world.do(a, (machine) => machine.onExitingDone())
    world.kill(a)
    world.rounds(2)

    for (const node of [b, c]) expect(world.statuses(node)).toEqual({ b: 'Up', c: 'Up' })
  })
})

/** The leader is Leaving for everybody, and has not yet taken the step that makes it Exiting. */
function allKnowThatItLeaves(world: Town, leader: UniqueAddress): void {
  world.do(leader, (machine) => machine.leave(leader.address))
  for (const random of [0, 0.5, 0.99]) world.do(leader, (machine) => machine.gossipTick(random))
  expect(world.at(leader).isConverged).toBe(true)
}

describe('leadIfConverged, called between leader ticks', () => {
  it('removes a Down member only if called on the leader', () => {
    const { town: world, a, b, c } = three()
    world.kill(c)
    for (const node of [a, b]) world.do(node, (machine) => machine.observeReachability(c, false))
    world.do(b, (machine) => machine.down(c.address))
    expect(world.at(b).isConverged).toBe(true)

    world.do(b, (machine) => machine.leadIfConverged(0))
    expect(world.statuses(b)['c']).toBe('Down')
    world.do(a, (machine) => machine.leadIfConverged(0))

    expect(world.statuses(b)['c']).toBeUndefined()
  })

  it('does not move a Joining member to Up or WeaklyUp while a member is unreachable', () => {
    const { town: world, a, b, c } = three()
    world.do(c, (machine) => machine.leave(c.address))
    world.rounds(3)
    world.do(a, (machine) => machine.observeReachability(b, false))
    world.send(world.add('d'), a, JOIN)

    for (let i = 0; i < 20; i++) world.do(a, (machine) => machine.leadIfConverged(0))

    expect(world.statuses(a)).toMatchObject({ c: 'Exiting', d: 'Joining' })
  })
})

describe('downing a member', () => {
  it('notifies the downed node, which shuts down', () => {
    const { town: world, a, c } = three()

    world.do(a, (machine) => machine.down(c.address))

    expect(world.ended.get(nodeKey(c))).toBe('downed')
  })

  it('a crashed node stays Up until it is downed, and is then removed', () => {
    const { town: world, a, b, c } = three()
    world.kill(c)
    for (const node of [a, b]) world.do(node, (machine) => machine.observeReachability(c, false))
    world.rounds(3)
    expect(world.statuses(a)).toEqual(ALL_UP)

    world.do(a, (machine) => machine.down(c.address))
    world.rounds(2)

    for (const node of [a, b]) expect(world.statuses(node)).toEqual({ a: 'Up', b: 'Up' })
  })

  it('removes the member from a small cluster without waiting for a gossip round or a leader tick', () => {
    const { town: world, a, b, c } = three()
    world.kill(c)
    for (const node of [a, b]) world.do(node, (machine) => machine.observeReachability(c, false))
    world.rounds(3)

    world.do(a, (machine) => machine.down(c.address))
    expect(world.statuses(b)['c']).toBe('Down')
    world.do(a, (machine) => machine.leadIfConverged(0))

    for (const node of [a, b]) expect(world.statuses(node)).toEqual({ a: 'Up', b: 'Up' })
  })

  it('an unreachable member is not downed automatically, and blocks new nodes from becoming Up until it recovers (actor-ts #1187)', () => {
    const { town: world, a, b, c } = three()
    const d = world.add('d')
    for (const node of [a, b]) world.do(node, (machine) => machine.observeReachability(c, false))
    world.send(d, a, JOIN)
    world.rounds(5)
    expect(world.statuses(b)['d']).toBe('Joining')

    for (const node of [a, b]) world.do(node, (machine) => machine.observeReachability(c, true))
    world.rounds(3)

    expect(world.statuses(b)['d']).toBe('Up')
  })

  it('is permanent: neither old gossip nor a new Join restores the removed node', () => {
    const { town: world, a, b, c } = three()
    const old = world.at(b).gossip
    world.kill(c)
    world.do(a, (machine) => machine.observeReachability(c, false))
    world.do(a, (machine) => machine.down(c.address))
    world.rounds(3)
    expect(world.statuses(a)).toEqual({ a: 'Up', b: 'Up' })

    world.send(b, a, { type: 'Gossip', gossip: old })
    world.send(c, a, JOIN)
    world.rounds(2)

    expect(world.statuses(a)).toEqual({ a: 'Up', b: 'Up' })
  })

  it('leaves a tombstone that is deleted after the retention period, and not before (orleans #10269)', () => {
    const { town: world, a, b, c } = three()
    world.kill(c)
    world.do(a, (machine) => machine.observeReachability(c, false))
    world.do(a, (machine) => machine.down(c.address))
    world.rounds(3)
    const [removedAt = 0] = world.at(b).gossip.tombstones.values()

    world.now = removedAt + TOMBSTONE_MS - 3_000
    world.rounds(2)
    for (const node of [a, b]) expect(world.at(node).gossip.tombstones.size).toBe(1)

    world.now = removedAt + TOMBSTONE_MS
    world.rounds(2)

    expect(world.at(a).gossip.tombstones.size).toBe(0)
    expect(world.at(b).gossip.tombstones.size).toBe(0)
  })

  it('a node shuts down when a member tells it that it was removed, but not when a non-member does', () => {
    const { town: world, a, b } = three()
    const stranger = { address: 'x:1', uid: 'uid-x' }

    expect(world.at(a).onRemovalNotice(stranger)).toEqual([])
    expect(world.at(a).onRemovalNotice(b)).toEqual([{ type: 'ShutDown', reason: 'removed' }])
    expect(world.at(a).onRemovalNotice(b)).toEqual([])
  })
})
