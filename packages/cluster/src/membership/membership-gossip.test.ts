import { describe, expect, it } from 'vitest'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { encodeSeen, decodeSeen } from './gossip-codec.ts'
import { emptyGossip } from './gossip.ts'
import type { Member } from './member.ts'
import { three, town } from './membership-town.test-support.ts'

describe('membership gossip', () => {
  it('is ignored if its sender is a non-member or unreachable, or if its member list omits the receiver', () => {
    const { town: world, a, b, c } = three()
    const theirs = { ...world.at(b).gossip, members: new Map() }
    const stranger = { address: 'x:1', uid: 'uid-x' }

    expect(world.at(a).receive(stranger, { type: 'Gossip', gossip: world.at(b).gossip })).toEqual(
      [],
    )
    expect(world.at(a).receive(b, { type: 'Gossip', gossip: theirs })).toEqual([])
    world.do(a, (machine) => machine.observeReachability(c, false))
    expect(world.at(a).receive(c, { type: 'Gossip', gossip: world.at(c).gossip })).toEqual([])
    expect(
      world.at(a).receive(c, { type: 'Status', digest: [0, 0], seen: new Uint8Array() }),
    ).toEqual([])
  })

  it('shuts down a node that the gossip shows as removed (orleans #10262)', () => {
    const { town: world, a, b, c } = three()
    world.cut(a, b)
    world.cut(a, c)
    for (const node of [b, c]) world.do(node, (machine) => machine.observeReachability(a, false))
    world.do(b, (machine) => machine.down(a.address))
    world.rounds(3)
    expect(world.statuses(b)).toEqual({ b: 'Up', c: 'Up' })
    expect(world.at(a).isMember).toBe(true)

    world.cuts.clear()
    world.send(b, a, { type: 'Gossip', gossip: world.at(b).gossip })

    expect(world.ended.get(nodeKey(a))).toBe('removed')
    expect(world.at(a).isMember).toBe(false)
  })

  it('is not sent to members that the sender considers unreachable', () => {
    const { town: world, a, b, c } = three()
    world.do(a, (machine) => machine.observeReachability(c, false))

    for (const random of [0, 0.5, 0.99]) {
      expect(world.at(a).gossipTick(random)).toMatchObject([{ to: b }])
    }
  })

  it.each(['ab', 'abc', 'abcd', 'abcde'])(
    'always goes to the only reachable peer, whatever the random number (members: %s; memberlist #350)',
    (names) => {
      const { town: world, nodes } = town(names)
      const [self, ...others] = nodes as [UniqueAddress, ...UniqueAddress[]]
      const [only, ...mute] = others
      world.do(self, (machine) =>
        machine.observeReachabilities(mute.map((node) => ({ node, isReachable: false }))),
      )

      for (let random = 0; random < 1; random += 0.01) {
        expect(world.at(self).gossipTick(random)).toMatchObject([{ to: only }])
      }
    },
  )

  it('exchanges digests first, and then the node with the newer view sends its full view, whichever node began', () => {
    const { town: world, a, b } = three()
    const [before] = world.at(b).gossipTick(0)
    const news = world.at(a).leave('c:1')
    const [after] = world.at(a).gossipTick(0)
    if (before?.type !== 'Send' || after?.type !== 'Send') throw new Error('nothing was sent')

    expect(news).toMatchObject([{ type: 'Changed' }])
    expect(after.message.type).toBe('Status')
    expect(world.at(b).receive(a, after.message)).toMatchObject([{ message: before.message }])
    expect(world.at(a).receive(b, before.message)).toMatchObject([{ message: { type: 'Gossip' } }])
  })

  it('gets a Status reply if it has no changes but does not list the receiver as having seen the view', () => {
    const { town: world, a, b, c } = three()
    world.do(a, (machine) => machine.leave(a.address))
    const { gossip } = world.at(a)
    const fromC = { ...gossip, seen: new Set([nodeKey(a), nodeKey(c)]) }
    world.at(b).receive(c, { type: 'Gossip', gossip: fromC })

    const answers = world.at(b).receive(a, { type: 'Gossip', gossip })

    expect(answers.map((effect) => effect.type === 'Send' && effect.message)).toMatchObject([
      // Nobody is missing, which takes no bits.
      { type: 'Status', seen: new Uint8Array() },
    ])
  })

  it('is marked urgent while few members have seen a change, and while a member is Down', () => {
    const { town: world, nodes } = town('abcde')
    const [a, b] = nodes
    if (a === undefined || b === undefined) throw new Error('five nodes')
    expect(world.at(a).needsFastGossip).toBe(false)

    const effects = world.at(a).leave('e:1')

    expect(effects).toMatchObject([{ type: 'Changed' }])
    expect(world.at(a).needsFastGossip).toBe(true)
    world.rounds(3)
    expect(world.at(a).needsFastGossip).toBe(false)
    world.do(a, (machine) => machine.down('d:1'))
    expect(world.at(a).needsFastGossip).toBe(true)
  })

  it('merges the concurrent changes of two sides after a partition heals', () => {
    const { town: world, nodes } = town('abcd')
    const [a, b, c, d] = nodes
    if (a === undefined || b === undefined || c === undefined || d === undefined)
      throw new Error('four nodes')
    for (const left of [a, b]) for (const right of [c, d]) world.cut(left, right)
    world.do(a, (machine) => machine.observeReachability(c, false))
    world.do(d, (machine) => machine.leave(d.address))
    world.rounds(2)

    world.cuts.clear()
    world.do(a, (machine) => machine.observeReachability(c, true))
    world.rounds(6)

    for (const node of nodes) {
      expect(world.statuses(node)).toEqual({ a: 'Up', b: 'Up', c: 'Up', d: 'Exiting' })
    }
  })
})

describe('the compact encoding of which members have seen a view', () => {
  it('round-trips with one bit per member, and takes no bytes if all members have seen the view', () => {
    for (let count = 1; count <= 17; count++) {
      const keys = Array.from({ length: count }, (_, i) => `${String(i).padStart(2, '0')}:1#uid`)
      const members = new Map(keys.map((key) => [key, {} as Member]))
      for (const seen of [keys, keys.slice(1), []].map((each) => new Set(each))) {
        const view = { ...emptyGossip, members, seen }
        expect(decodeSeen(view, encodeSeen(view))).toEqual(seen)
        expect(encodeSeen(view)).toHaveLength(seen.size === count ? 0 : Math.ceil(count / 8))
      }
    }
  })
})
