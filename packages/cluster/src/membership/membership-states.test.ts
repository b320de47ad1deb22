import { describe, expect, it } from 'vitest'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { INIT_JOIN, JOIN, RULES, three, Town } from './membership-town.test-support.ts'

/** `a` founds a cluster with the rules, and `others` ask it to be let in. */
function founded(rules: Partial<typeof RULES>, others: string): { town: Town; a: UniqueAddress } {
  const town = new Town(rules)
  const a = town.add('a')
  town.do(a, (machine) => machine.startCluster(0))
  for (const name of others) town.send(town.add(name), a, JOIN)
  return { town, a }
}

describe('the WeaklyUp status', () => {
  it('is given to a Joining member while another member is unreachable, and changes to Up once that member is downed', () => {
    const { town, a, b, c } = three()
    town.kill(c)
    for (const node of [a, b]) town.do(node, (machine) => machine.observeReachability(c, false))
    town.send(town.add('d'), a, JOIN)

    town.rounds(6)
    expect(town.statuses(b)['d']).toBe('Joining')
    town.rounds(2)
    expect(town.statuses(b)['d']).toBe('WeaklyUp')

    town.do(a, (machine) => machine.down(c.address))
    town.rounds(4)
    expect(town.statuses(b)['d']).toBe('Up')
  })

  it('is not used if weaklyUpTicks is 0', () => {
    const { town, a, c } = threeWith({ weaklyUpTicks: 0 })
    town.kill(c)
    town.do(a, (machine) => machine.observeReachability(c, false))
    town.send(town.add('d'), a, JOIN)

    town.rounds(20)

    expect(town.statuses(a)['d']).toBe('Joining')
  })

  it('does not give the member an upNumber', () => {
    const { town, a, c } = threeWith({})
    town.kill(c)
    town.do(a, (machine) => machine.observeReachability(c, false))
    const d = town.add('d')
    town.send(d, a, JOIN)
    town.rounds(9)

    expect(town.at(a).gossip.members.get(nodeKey(d))).toMatchObject({
      status: 'WeaklyUp',
      upNumber: Number.MAX_SAFE_INTEGER,
    })
  })
})

function threeWith(rules: Partial<typeof RULES>): {
  town: Town
  a: UniqueAddress
  c: UniqueAddress
} {
  const town = new Town(rules)
  const [a, b, c] = [town.add('a'), town.add('b'), town.add('c')]
  town.do(a, (machine) => machine.startCluster(0))
  for (const node of [b, c]) town.send(node, a, JOIN)
  town.rounds(4)
  return { town, a, c }
}

describe('the minMembers setting', () => {
  it('keeps all members Joining until that many have joined, and then makes them Up with the founding node as the oldest', () => {
    const { town, a } = founded({ minMembers: 3 }, 'b')
    town.rounds(5)
    expect(town.statuses(a)).toEqual({ a: 'Joining', b: 'Joining' })

    town.send(town.add('0'), a, JOIN)
    town.rounds(5)

    expect(town.statuses(a)).toEqual({ 0: 'Up', a: 'Up', b: 'Up' })
    expect(town.at(a).selfMember?.upNumber).toBe(1)
  })

  it('can be set per role with minMembersByRole', () => {
    const { town, a } = founded({ minMembersByRole: { worker: 1 } }, 'b')
    town.rounds(5)
    expect(town.statuses(a)['b']).toBe('Joining')

    town.send(town.add('c'), a, { ...JOIN, roles: ['worker'] })
    town.rounds(5)

    expect(town.statuses(a)).toEqual({ a: 'Up', b: 'Up', c: 'Up' })
  })

  it('does not affect Up members when the cluster later shrinks below the minimum', () => {
    const { town, a } = founded({ minMembers: 3 }, 'bc')
    town.rounds(5)
    town.do(a, (machine) => machine.down('c:1'))
    town.rounds(3)

    expect(town.statuses(a)).toMatchObject({ a: 'Up', b: 'Up' })
  })

  it('makes a Joining member shut down if the founding node is downed before enough members have joined', () => {
    const { town, a } = founded({ minMembers: 4 }, 'bc')
    town.rounds(3)
    town.kill(a)
    const b = { address: 'b:1', uid: 'uid-b' }
    town.do(b, (machine) => machine.leaderTick(0))
    expect(town.ended.size).toBe(0)

    town.do(b, (machine) => machine.down(a.address))
    town.do(b, (machine) => machine.leaderTick(0))

    expect(town.ended.get(nodeKey(b))).toBe('removed')
  })
})

describe('prepareForShutdown', () => {
  it('moves all members through PreparingForShutdown to ReadyForShutdown, and blocks new joins', () => {
    const { town, a, b } = three()

    town.do(b, (machine) => machine.prepareForShutdown())
    expect(town.statuses(b)).toMatchObject({ a: 'PreparingForShutdown' })
    town.rounds(3)
    expect(town.statuses(a)).toEqual({
      a: 'ReadyForShutdown',
      b: 'ReadyForShutdown',
      c: 'ReadyForShutdown',
    })

    town.send(town.add('d'), a, JOIN)
    town.rounds(3)
    expect(town.statuses(a)['d']).toBeUndefined()
  })

  it('does not prevent a member from leaving', () => {
    const { town, a, c } = three()
    town.do(a, (machine) => machine.prepareForShutdown())
    town.rounds(3)

    town.do(c, (machine) => machine.leave(c.address))
    town.rounds(2)

    expect(town.statuses(a)['c']).toBe('Exiting')
  })
})

describe('a leader that confirms its exit while still Leaving', () => {
  it('is immediately replaced as leader, and later removed', () => {
    const { town, a, b, c } = three()
    town.do(a, (machine) => machine.leave(a.address))

    town.do(a, (machine) => machine.onExitingDone())

    expect(town.at(b).leader).toEqual(b)
    town.kill(a)
    town.rounds(4)
    expect(town.statuses(b)).toEqual({ b: 'Up', c: 'Up' })
    expect(town.at(b).confirmedExits.size + town.at(c).confirmedExits.size).toBe(0)
  })
})

describe('the reply to InitJoin', () => {
  it('lists the settings that differ between the joining node and the cluster, except settings that the cluster does not know', () => {
    const { town, a } = founded({ joinConfig: new Map([['downing', 'KeepMajority']]) }, '')
    const joining = { address: 'x:1', uid: 'uid-x' }

    expect(
      town.at(a).receive(joining, {
        ...INIT_JOIN,
        config: new Map([
          ['downing', 'DownAll'],
          ['new in the next version', 'on'],
        ]),
      }),
    ).toMatchObject([
      {
        message: {
          type: 'InitJoinAck',
          differing: [{ name: 'downing', joining: 'DownAll', cluster: 'KeepMajority' }],
        },
      },
    ])
  })
})

describe('a node uid that is already taken', () => {
  const taken = (owner: string) => [{ type: 'Send', message: { type: 'UidTaken', owner } }]

  it('makes a Join fail with UidTaken and the address of the member that has the uid', () => {
    const { town, a, b } = three()
    const copy = { address: 'x:1', uid: b.uid }

    expect(town.at(a).receive(copy, JOIN)).toMatchObject(taken('b:1'))
    expect(town.at(a).gossip.members.size).toBe(3)
  })

  it('makes a Join fail even if the member that had the uid was recently removed', () => {
    const { town, a, c } = three()
    town.kill(c)
    town.do(a, (machine) => machine.observeReachability(c, false))
    town.do(a, (machine) => machine.down(c.address))
    town.rounds(2)
    expect(town.at(a).gossip.members.size).toBe(2)

    expect(town.at(a).receive({ address: 'x:1', uid: c.uid }, JOIN)).toMatchObject(taken('c:1'))
  })

  it('is kept by the node with the lower address if two nodes with that uid join through different members at once', () => {
    const { town, a, b } = three()
    const [x, y] = [town.add('x', 'copied'), town.add('y', 'copied')]
    town.cut(a, b)
    town.send(y, a, JOIN)
    town.send(x, b, JOIN)
    town.cuts.clear()

    town.rounds(4)

    expect(town.statuses(a)).toMatchObject({ x: 'Up', y: 'Joining' })
    expect(town.at(a).receive(y, JOIN)).toMatchObject(taken('x:1'))
    expect(town.at(a).receive(x, JOIN)).toMatchObject([{ message: { type: 'Welcome' } }])
  })
})

describe('a node that downs itself', () => {
  it('sends its membership view to the other members that are Down, and then shuts down', () => {
    const { town, a, c } = three()
    town.cut(a, c)
    town.do(a, (machine) => machine.down(c.address))

    const effects = town.at(a).down(a.address)

    const message = { type: 'Gossip', gossip: town.at(a).gossip }
    expect(effects).toContainEqual({ type: 'Send', to: c, message })
    expect(effects.at(-1)).toEqual({ type: 'ShutDown', reason: 'downed' })
  })
})
