import type { UniqueAddress } from '@troupe/cluster'
import {
  readMajority,
  writeAll,
  writeLocal,
  writeMajority,
  writeMajorityPlus,
} from '@troupe/replicator'
import { describe, expect, it } from 'vitest'
import type { ReplicatorMessage } from '../../packages/replicator/src/wire/protocol.ts'
import type { ReadResult } from '../../packages/replicator/src/replies.ts'
import { COMPLETE, memberOf, Node, Nodes, Prices, three, timeoutMs } from './machines.ts'

describe('a replicated write', () => {
  it("is sent at the end of the turn, together with the turn's other changes, in one message per peer", () => {
    const { a } = three()
    a.put('apple', 1)
    a.put('pear', 2)
    expect(a.sent).toEqual([])
    a.flush()

    expect(a.types()).toEqual(['Delta to b', 'Delta to c'])
    // It was written down once.
    const [toB, toC] = a.sent.map(({ message }) => 'state' in message && message.state)
    expect(toB).toBe(toC)
  })

  it('is sent, and is acknowledged by the peer, without waiting for the end of the turn if it uses writeMajority', () => {
    const { a, b } = three()
    a.put('apple', 1, writeMajority({ timeoutMs }))
    a.hurry()
    expect(a.types()).toEqual(['Delta to b', 'Delta to c'])
    for (const { message } of a.sent.slice(0, 1)) b.replicator.receive(a.address, message)
    b.hurry()

    expect(b.types()).toEqual(['Ack to a'])
  })

  it('with writeMajority, right after another write, goes first only to enough peers for its quorum, and to the others 5 ms later', () => {
    const { nodes, a, b } = three()
    const majority = writeMajority({ timeoutMs })
    const put = (value: number) => a.put('apple', value, majority)
    const first = put(1)
    nodes.deliver()
    const second = put(2)
    a.flush()
    expect(a.types()).toEqual(['Delta to b'])
    nodes.deliver()
    nodes.loses = (from) => from === b
    const third = put(3)
    nodes.deliver()
    expect([first, second, third]).toEqual([[{ type: 'Success' }], [{ type: 'Success' }], []])
    a.advance(5)
    a.flush()
    expect(a.types()).toEqual(['Delta to c'])
    nodes.deliver()

    expect(third).toEqual([{ type: 'Success' }])
    expect(nodes.areEqual()).toBe(true)
  })

  it('is not forwarded by the nodes that receive it', () => {
    const { nodes, a, b } = three()
    a.put('apple', 1)
    a.flush()
    const said: string[] = []
    nodes.loses = (from, to, message) => {
      if (from === b) said.push(`${message.type} to ${to.address.address[0]}`)
      return false
    }
    nodes.deliver()

    expect(said).toEqual(['Ack to a'])
    expect(nodes.areEqual()).toBe(true)
  })

  it('is resent after a fifth of its timeout if it was lost', () => {
    const { nodes, a } = three()
    let isLossy = true
    nodes.loses = () => isLossy
    const results = a.put('apple', 1, writeAll({ timeoutMs }))
    nodes.deliver()
    isLossy = false
    nodes.advance(timeoutMs / 5 - 1)
    expect(results).toEqual([])
    nodes.advance(1)

    expect(results).toEqual([{ type: 'Success' }])
  })

  it('does not count the acknowledgment of an earlier change to the same key toward its quorum', () => {
    const { nodes, a, b, c } = three()
    nodes.loses = (_from, to) => to === c
    a.put('apple', 1)
    a.flush()
    const [first] = a.sent.splice(0)
    const results = a.put('pear', 2, writeMajority({ timeoutMs }))
    b.replicator.receive(a.address, first?.message as ReplicatorMessage)
    b.flush()
    for (const { message } of b.sent.splice(0)) a.replicator.receive(b.address, message)

    expect(results).toEqual([])
  })

  it('fails with NotEnoughReplicas under writeAll when a member that has acknowledged it is downed', () => {
    const { nodes, a, b, c } = three()
    nodes.loses = (_from, to) => to === c
    const results = a.put('apple', 1, writeAll({ timeoutMs }))
    nodes.deliver()
    nodes.members([
      [a, 'Up'],
      [b, 'Down'],
      [c, 'Up'],
    ])

    expect(results).toEqual([{ type: 'Shortfall', reason: 'NotEnoughReplicas' }])
  })

  it('reaches a majority at once in a single-node cluster', () => {
    const [a] = new Nodes('a').all as [Node]

    expect(a.put('apple', 1, writeMajority({ timeoutMs }))).toEqual([{ type: 'Success' }])
  })

  it('with writeMajority that changes nothing succeeds only once an earlier local write to the key has reached a majority', () => {
    const { nodes, a } = three()
    const first = a.put('apple', 1, writeLocal)
    const nothing = a.update(Prices, () => undefined, writeMajority({ timeoutMs }))
    expect([first, nothing]).toEqual([[{ type: 'Success' }], []])
    nodes.deliver()
    expect(nothing).toEqual([{ type: 'Success' }])
    const again = a.update(Prices, () => undefined, writeMajority({ timeoutMs }))

    expect(again).toEqual([{ type: 'Success' }])
    expect([a.sent, a.wantsFlush]).toEqual([[], false])
  })

  it('with writeMajority that changes nothing succeeds only once a majority has the current value, which another node wrote', () => {
    const nodes = new Nodes('abcde')
    const [a, b, c] = nodes.all as [Node, Node, Node]
    nodes.loses = (_from, to) => to !== b
    a.put('apple', 1)
    nodes.deliver()
    nodes.loses = (from, to) => from === a || to === a
    const putUnlessThere = () =>
      b.update(
        Prices,
        (map) => {
          if (!map.has('apple')) map.put('apple', 1)
        },
        writeMajority({ timeoutMs }),
      )
    const found = putUnlessThere()
    expect(found).toEqual([])
    nodes.deliver()

    expect(found).toEqual([{ type: 'Success' }])
    expect(c.prices()).toEqual({ apple: 1 })
    expect([putUnlessThere(), b.sent, b.wantsFlush]).toEqual([[{ type: 'Success' }], [], false])
  })

  it("with writeMajority that changes nothing fails with NotEnoughReplicas while all peers reject the current value's timestamp", () => {
    const { nodes, a, b, c } = three()
    a.now += 120_000
    const put = () =>
      a.update(
        Prices,
        (map) => map.get('apple') ?? map.put('apple', 1),
        writeMajority({ timeoutMs }),
      )
    const first = put()
    nodes.deliver()
    const again = put()
    nodes.advance(5)
    const refused = [{ type: 'Shortfall', reason: 'NotEnoughReplicas' }]
    expect([first, again, b.prices()]).toEqual([refused, refused, undefined])
    b.now += 120_000
    c.now += 120_000
    const later = put()
    nodes.deliver()

    expect(later).toEqual([{ type: 'Success' }])
    expect(b.prices()).toEqual({ apple: 1 })
  })

  it('with writeMajority reaches a lagging peer ahead of the older changes that are still queued for that peer', () => {
    const { nodes, a, b } = three({ messageBytesMax: 2_000, windowBytes: 2_000 })
    nodes.loses = () => true
    for (let i = 0; i < 500; i++) a.put(`key-${i}`, i)
    nodes.deliver()
    a.put('urgent', 1, writeMajority({ timeoutMs }))
    nodes.loses = (_from, to, message) => to === b && message.type === 'Ack'
    nodes.deliver()

    expect(b.prices()).toEqual(expect.objectContaining({ urgent: 1 }))
    expect(b.prices()).not.toEqual(expect.objectContaining({ 'key-400': 400 }))
  })

  it('that spans several messages arrives completely', () => {
    const { nodes, a, b } = three({ messageBytesMax: 1_000, windowBytes: 3_000 })
    const results = a.update(
      Prices,
      (map) => {
        for (let i = 0; i < 500; i++) map.put(`key-${i}`, i)
      },
      writeAll({ timeoutMs }),
    )
    nodes.deliver()

    expect(results).toEqual([{ type: 'Success' }])
    expect(Object.keys(b.prices() as object)).toHaveLength(500)
  })
})

describe('a majority read', () => {
  const read = (node: Node): ReadResult[] => {
    const results: ReadResult[] = []
    node.replicator.read(Prices, readMajority({ timeoutMs }), (result) => results.push(result))
    return results
  }

  it('fetches the value from a second peer when the first has not replied within a fifth of the timeout', () => {
    const { nodes, a, b, c } = three({ messageBytesMax: 500 })
    const asked: string[] = []
    nodes.loses = (from, to, { type }) => {
      if (type === 'Read') asked.push(to.address.address)
      return type === 'Delta' || from === c
    }
    for (let i = 0; i < 100; i++) a.put(`key-${i}`, i)
    nodes.deliver()
    const results = read(b)
    nodes.deliver()
    expect([results, asked]).toEqual([[], ['c:1']])
    nodes.advance(timeoutMs / 5)

    expect(results).toEqual([{ type: 'Success' }])
    expect(Object.keys(b.prices() as object)).toHaveLength(100)
  })

  it('does not accept a multipart reply with a missing part, and succeeds on the retry', () => {
    const nodes = new Nodes('ab', { messageBytesMax: 500 })
    const [a, b] = nodes.all as [Node, Node]
    nodes.loses = (_from, _to, message) =>
      message.type === 'Delta' || (message.type === 'ReadPart' && message.part === 1)
    for (let i = 0; i < 100; i++) a.put(`key-${i}`, i)
    nodes.deliver()
    const results = read(b)
    nodes.deliver()
    expect(results).toEqual([])
    nodes.loses = (_from, _to, message) => message.type === 'Delta'
    nodes.advance(timeoutMs / 5)

    expect(results).toEqual([{ type: 'Success' }])
    expect(Object.keys(b.prices() as object)).toHaveLength(100)
  })

  it('does not resurrect a removed entry when one peer reports no difference and a stale peer then sends the entry', () => {
    const nodes = new Nodes('abcde')
    const [a, b, c, d, e] = nodes.all as [Node, Node, Node, Node, Node]
    nodes.loses = () => true
    e.put('apple', 1)
    nodes.deliver()
    for (const node of nodes.all) node.now++
    const isReached = new Set([b, c, d])
    nodes.loses = (from, to) => !isReached.has(from) || !isReached.has(to)
    const removed = b.update(Prices, (map) => map.remove('apple'), writeMajority({ timeoutMs }))
    nodes.deliver()
    expect(removed).toEqual([{ type: 'Success' }])
    // To c there is no apple either, as to a; then e, which has one, answers, too. Nobody else does.
    const isAnswering = new Set([c])
    nodes.loses = (from, to, { type }) =>
      type === 'Delta' || !(isAnswering.has(from) || isAnswering.has(to))
    const results = read(a)
    for (let i = 0; i < 3; i++) nodes.advance(timeoutMs / 5)
    expect(results).toEqual([])
    isAnswering.add(e)
    nodes.advance(timeoutMs / 5)

    expect(results).toEqual([{ type: 'Success' }])
    expect(a.prices()).toEqual({})
  })

  it('gets no reply from a node until that node has finished its initial sync', () => {
    const nodes = new Nodes('abc')
    const [a, b, c] = nodes.all as [Node, Node, Node]
    a.put('apple', 1)
    nodes.deliver()
    // b and c come back without their memory; c hears nothing yet.
    const fresh = new Node('c')
    fresh.replicator.membersChanged([a, b, fresh].map((node) => memberOf(node)))
    const question: ReplicatorMessage = {
      type: 'Read',
      id: 1,
      name: 'prices',
      digest: { high: 0, low: 0 },
    }
    const answers = () => fresh.types().filter((type) => type.startsWith('Read'))
    fresh.replicator.receive(a.address, question)
    expect(answers()).toEqual([])
    fresh.replicator.receive(a.address, COMPLETE)
    fresh.replicator.receive(b.address, COMPLETE)
    fresh.replicator.receive(a.address, question)

    expect(answers()).toEqual(['ReadAnswer to a'])
    expect(c.replicator.members.isSynced).toBe(true)
  })

  it('does not count the local replica before this node has finished its initial sync', () => {
    const { nodes, a, b } = three()
    const fresh = new Node('c')
    fresh.replicator.membersChanged([a, b, fresh].map((node) => memberOf(node)))
    const results = read(fresh)
    const [first, second] = fresh.sent
      .filter(({ message }) => message.type === 'Read')
      .map(({ to }) => to) as [UniqueAddress, UniqueAddress]
    fresh.replicator.receive(first, { type: 'ReadAnswer', id: 1, answer: 'Nothing' })
    expect(results).toEqual([])
    fresh.replicator.receive(second, { type: 'ReadAnswer', id: 2, answer: 'Nothing' })

    expect(results).toEqual([{ type: 'Success' }])
    nodes.deliver()
  })

  it('can miss a writeMajority update, but not a writeMajorityPlus update, if the writer is unaware of two new members', () => {
    const nodes = new Nodes('abcde')
    const [a, , c, , e] = nodes.all as [Node, Node, Node, Node, Node]
    const members = nodes.all.map((node) => memberOf(node))
    // To a there are three members, to e five; a and b are the last whom e asks.
    const gone = nodes.all.slice(3).map((node) => memberOf(node, 'Down'))
    a.replicator.membersChanged([...members.slice(0, 3), ...gone])
    e.replicator.membersChanged(members, members.slice(0, 2))
    nodes.loses = (_from, to) => to === c
    const written = a.put('apple', 1, writeMajority({ timeoutMs }))
    const surely = a.put('pear', 1, writeMajorityPlus({ timeoutMs, additional: 1 }))
    nodes.deliver()
    expect([written, surely]).toEqual([[{ type: 'Success' }], []])
    nodes.loses = (from, to) => from === a && to !== c
    expect(read(e)).toEqual([])
    nodes.deliver()
    expect(e.prices()).toBeUndefined()
    nodes.advance(timeoutMs / 5)
    expect(surely).toEqual([{ type: 'Success' }])
    read(e)
    nodes.deliver()

    expect(e.prices()).toMatchObject({ pear: 1 })
  })

  it('returns a value written with writeMajority even after two of the three members that had the value were restarted', () => {
    const nodes = new Nodes('abcde')
    const [a, b, c, d, e] = nodes.all as [Node, Node, Node, Node, Node]
    nodes.loses = (_from, to) => to === d || to === e
    const written = a.put('apple', 1, writeMajority({ timeoutMs }))
    nodes.deliver()
    expect(written).toEqual([{ type: 'Success' }])
    for (const node of [a, d, e]) {
      const up = [a, d, e].map((each) => memberOf(each))
      const restarted = [b, c].map((each) => ({ ...memberOf(each, 'Down'), isReplaced: true }))
      node.replicator.membersChanged([...up, ...restarted])
      node.replicator.membersChanged(up)
    }
    nodes.loses = (from, to, { type }) => type === 'Delta' || from === a || to === a
    const results = read(d)
    nodes.deliver()
    expect(results).toEqual([])
    nodes.loses = (_from, _to, { type }) => type === 'Delta'
    nodes.advance(timeoutMs / 5)

    expect(results).toEqual([{ type: 'Success' }])
    expect(d.prices()).toEqual({ apple: 1 })
  })
})
