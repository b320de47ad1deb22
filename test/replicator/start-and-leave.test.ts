import { readAll, readMajority, writeAll, writeLocal, writeMajority } from '@troupe/replicator'
import { describe, expect, it } from 'vitest'
import { memberOf, Node, Nodes, Prices, three, timeoutMs } from './machines.ts'

const SUCCESS = [{ type: 'Success' }]
const NO_QUORUM = [{ type: 'Shortfall', reason: 'NotEnoughReplicas' }]

/** Two members with a price, and a third node that has not joined. */
function beforeJoin() {
  const nodes = new Nodes('ab')
  const [a, b] = nodes.all as [Node, Node]
  const c = new Node('c')
  a.put('tea', 1)
  nodes.deliver()
  ;(nodes.all as Node[]).push(c)
  return { nodes, a, b, c, join: () => nodes.members(nodes.all.map((node) => [node, 'Up'])) }
}

function read(node: Node, consistency = readMajority({ timeoutMs })) {
  const results: unknown[] = []
  node.replicator.read(Prices, consistency, (result) => results.push(result))
  return results
}

describe('a node that has not joined', () => {
  it('holds quorum calls until their timeout, and then fails them', () => {
    const { c } = beforeJoin()
    const calls = [
      c.put('apple', 1, writeMajority({ timeoutMs })),
      c.put('pear', 1, writeAll({ timeoutMs })),
      read(c),
      read(c, readAll({ timeoutMs })),
    ]
    c.advance(timeoutMs - 1)
    expect(calls.flat()).toEqual([])
    c.advance(1)

    expect(calls).toEqual(calls.map(() => NO_QUORUM))
    expect(c.running()).toEqual([])
  })

  it('completes its quorum calls after the join', () => {
    const { nodes, c, join } = beforeJoin()
    const calls = [c.put('apple', 2, writeAll({ timeoutMs })), read(c)]
    join()
    nodes.deliver()

    expect(calls).toEqual([SUCCESS, SUCCESS])
    for (const node of nodes.all) expect(node.prices()).toEqual({ tea: 1, apple: 2 })
  })

  it('gives a call only the rest of its timeout after the join', () => {
    const { nodes, c, join } = beforeJoin()
    const write = c.put('apple', 2, writeAll({ timeoutMs }))
    nodes.loses = () => true
    nodes.advance(timeoutMs / 2)
    join()
    for (let i = 0; i < 5; i++) nodes.advance(timeoutMs / 10)

    expect(write).toEqual([{ type: 'Shortfall', reason: 'Timeout' }])
  })

  it('does not take the acknowledgement of a later write for that of a write before the join', () => {
    const { nodes, a, c } = beforeJoin()
    const write = c.put('apple', 2, writeAll({ timeoutMs }))
    c.replicator.membersChanged([memberOf(a), memberOf(c, 'Joining')])
    c.put('pear', 3)
    c.replicator.membersChanged([memberOf(a), memberOf(c)])
    nodes.loses = () => true
    nodes.deliver()

    expect(write).toEqual([])
  })

  it('fails its waiting calls when it stops', async () => {
    const { c } = beforeJoin()
    const levels = [writeAll({ timeoutMs }), writeMajority()]
    const calls = [...levels.map((level) => c.put('apple', 2, level)), read(c)]
    await c.replicator.close(false)

    expect(calls).toEqual([NO_QUORUM, NO_QUORUM, NO_QUORUM])
  })
})

it('a weakly up node writes and reads at a majority of the members', () => {
  const { nodes, a, b, c } = beforeJoin()
  nodes.members([
    [a, 'Up'],
    [b, 'Up'],
    [c, 'WeaklyUp'],
  ])
  const calls = [c.put('apple', 2, writeMajority({ timeoutMs })), read(c)]
  nodes.deliver()

  expect(calls).toEqual([SUCCESS, SUCCESS])
})

it('an update that changes nothing is not confirmed by a new member that has acknowledged only later writes', () => {
  const { nodes, a, c, join } = beforeJoin()
  nodes.loses = (_, __, { type }) => type !== 'Delta' && type !== 'Ack'
  join()
  nodes.deliver()
  a.put('pear', 2)
  const unchanged = a.update(Prices, () => {}, writeAll({ timeoutMs }))
  a.flush()
  a.put('plum', 3)
  for (const { to, message } of a.sent.splice(0))
    nodes.all.find(({ address }) => address === to)!.replicator.receive(a.address, message)
  for (const node of nodes.all.slice(1)) {
    node.flush()
    for (const { message } of node.sent.splice(0)) a.replicator.receive(node.address, message)
  }

  expect(unchanged).toEqual([])
  expect(c.prices()).not.toHaveProperty('tea')

  nodes.loses = () => false
  c.advance(2_000)
  for (const _ of [1, 2]) {
    c.replicator.gossipTick()
    nodes.deliver()
  }
  expect(unchanged).toEqual(SUCCESS)
  expect(c.prices()).toHaveProperty('tea')
})

it('writeAll and readAll fail while all members are exiting', () => {
  const { nodes, a } = three()
  nodes.members(nodes.all.map((node) => [node, 'Exiting']))

  expect(a.put('apple', 1, writeAll({ timeoutMs }))).toEqual(NO_QUORUM)
  expect(read(a, readAll({ timeoutMs }))).toEqual(NO_QUORUM)
  expect(a.put('apple', 2, writeLocal)).toEqual(SUCCESS)
})
