import type { MemberStatus } from '@troupe/cluster'
import { type CrdtType, GCounter, type LWWMap } from '@troupe/crdt'
import {
  GCounterKey,
  keyOf,
  LWWMapKey,
  ORSetKey,
  writeLocal,
  writeMajority,
} from '@troupe/replicator'
import { encode } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import {
  type ReplicatorMessage,
  replicatorProtocol,
} from '../../packages/replicator/src/wire/protocol.ts'
import type { DeleteResult } from '../../packages/replicator/src/replies.ts'
import { Node, Nodes, Prices, three, timeoutMs, Views } from './machines.ts'

describe('a lost update', () => {
  it('is sent again until it is acknowledged', () => {
    const { nodes, a, b } = three()
    let left = 3
    nodes.loses = (_from, to, message) => to === b && message.type === 'Delta' && left-- > 0
    a.put('apple', 1)
    nodes.deliver()
    for (let i = 0; i < 20; i++) nodes.advance(250)

    expect(b.prices()).toEqual({ apple: 1 })
  })

  it('is repaired by a digest comparison after its writer has left the cluster', () => {
    const { nodes, a, b, c } = three()
    nodes.loses = (from, to) => from === a && to === c
    a.put('apple', 1)
    a.update(Views, (counter) => counter.increment())
    nodes.deliver()
    nodes.members([
      [b, 'Up'],
      [c, 'Up'],
    ])
    nodes.advance(1_000)
    b.replicator.gossipTick()
    nodes.deliver()

    expect(c.prices()).toEqual({ apple: 1 })
    expect(b.replicator.counters.repairs).toBe(2)
  })

  it('is repaired by one gossip round, whichever of the two nodes lacks it, and so is a lost deletion', () => {
    const nodes = new Nodes('ab')
    const [a, b] = nodes.all as [Node, Node]
    nodes.loses = () => true
    a.put('apple', 1)
    b.update(Views, (counter) => counter.increment())
    b.update(ORSetKey.create<string>('gone'), (set) => set.add('x'))
    b.replicator.delete(ORSetKey.create('gone'), writeLocal, () => {})
    nodes.deliver()
    // As if both had crashed with what they were about to send again.
    for (const node of nodes.all) node.replicator.membersChanged([])
    nodes.loses = (_from, _to, { type }) => type === 'Delta' || type === 'Deletion'
    nodes.members([
      [a, 'Up'],
      [b, 'Up'],
    ])
    nodes.deliver()
    nodes.loses = () => false
    nodes.advance(1_000)
    a.replicator.gossipTick()
    nodes.deliver()

    expect(nodes.areEqual()).toBe(true)
    expect(a.replicator.table.find('gone')?.isDeleted).toBe(true)
  })
})

describe('the removal of an element that a node never received', () => {
  const Tags = ORSetKey.create<string>('tags')

  /** What `a` writes reaches `b` alone; then `a` is gone for good, and the others compare once. */
  function heardOfByOne(write: (a: Node) => void) {
    const { nodes, a, b, c } = three()
    for (let i = 0; i < 20; i++) {
      a.put(`key-${i}`, i)
      a.update(Tags, (tags) => tags.add(`tag-${i}`))
    }
    nodes.deliver()
    nodes.loses = (from, to) => from === a && to === c
    write(a)
    nodes.deliver()
    nodes.members([
      [b, 'Up'],
      [c, 'Up'],
    ])
    nodes.advance(1_000)
    b.replicator.gossipTick()
    nodes.deliver()
    expect(c.replicator.table.tree.root).toEqual(b.replicator.table.tree.root)
    return { b, c }
  }

  it('reaches that node by anti-entropy repair after the removing node has left, and wins over an older put that arrives later', () => {
    const late = new Node('d')
    late.put('apple', 1)
    const { b, c } = heardOfByOne((a) => {
      a.now += 10
      a.update(Prices, (map) => map.remove('apple'))
    })
    c.replicator.receive(b.address, deltaOf(late, 'prices'))

    expect(c.prices()).toEqual(b.prices())
  })

  it("reaches that node's ORSet by anti-entropy repair, so that a delayed add does not restore the element", () => {
    let added: ReplicatorMessage | undefined
    const { b, c } = heardOfByOne((a) => {
      a.update(Tags, (tags) => tags.add('new'))
      a.flush()
      added = a.sent.find(({ message }) => message.type === 'Delta')?.message
      a.update(Tags, (tags) => tags.remove('new'))
    })
    c.replicator.receive(b.address, added as ReplicatorMessage)

    expect(c.replicator.table.find('tags')?.value?.toJSON()).toHaveLength(20)
  })

  it('causes no anti-entropy repair traffic although the nodes drop their tombstones at different times', () => {
    const { nodes, a, b, c } = three({ tombstoneMs: 24_000 })
    const said = new Set<string>()
    for (let second = 1; second <= 100; second++) {
      a.update(Prices, (map) => map.remove(`key-${second}`))
      nodes.advance(1_000)
      nodes.loses = (_from, _to, { type }) => !said.add(type)
      for (const node of [a, b, c]) node.replicator.gossipTick()
      nodes.deliver()
      nodes.loses = () => false
      if (second % 7 === 0) b.replicator.sweepTick()
      if (second % 5 === 0) c.replicator.sweepTick()
    }

    expect([...said]).toEqual(['Root'])
    const map = b.replicator.table.find('prices')?.value as LWWMap<string, number>
    expect(map.tombstones).toBeLessThan(30)
  })

  it('causes no digest mismatch after the id of the replica that added the element has been pruned', () => {
    const { nodes, a, c } = three()
    c.update(Tags, (tags) => tags.add('new'))
    a.update(Tags, (tags) => tags.add('old'))
    nodes.deliver()
    c.update(Tags, (tags) => tags.remove('new'))
    nodes.deliver()
    expect(nodes.areEqual()).toBe(true)
    a.replicator.parts.housekeeping.valuePruner.forgetReplicas(() => ['C'])
    const fresh = new Node('d')
    nodes.members([
      [a, 'Up'],
      [fresh, 'Up'],
    ])
    fresh.replicator.receive(a.address, deltaOf(a, 'tags'))

    expect(fresh.replicator.table.tree.root).toEqual(a.replicator.table.tree.root)
  })
})

/** All that `node` has of a key, as it would send it. */
function deltaOf({ replicator: { table } }: Node, name: string): ReplicatorMessage {
  const entry = table.find(name)
  if (entry === undefined) throw new Error(`no ${name}`)
  const { state } = table.encodeDelta(entry, 0)
  const valueType = entry.type?.typeName ?? ''
  return { type: 'Delta', number: 1, name, valueType, pieces: 0, state }
}

it('an update that arrives during a digest comparison is not requested a second time by anti-entropy repair', () => {
  const nodes = new Nodes('ab')
  const [a, b] = nodes.all as [Node, Node]
  const late: ReplicatorMessage[] = []
  const said: string[] = []
  nodes.loses = (_from, _to, message) => {
    said.push(message.type)
    const isSecondLook = message.type === 'Look' && message.bits === 32
    if (isSecondLook) for (const each of late) a.replicator.receive(b.address, each)
    if (message.type === 'Delta') late.push(message)
    return message.type === 'Delta'
  }
  b.put('apple', 1)
  nodes.deliver()
  b.now += 200
  a.replicator.gossipTick()
  nodes.deliver()

  expect(said.filter((type) => type === 'Look')).toHaveLength(2)
  expect(said).not.toContain('Wanted')
  expect([a.replicator.counters.repairs, b.replicator.counters.repairs]).toEqual([0, 0])
  expect(nodes.areEqual()).toBe(true)
})

it('a gossip round between equal replicas sends only one digest message (Root) of less than 16 bytes', () => {
  const { nodes, a } = three()
  for (let i = 0; i < 100; i++) a.put(`key-${i}`, i)
  nodes.deliver()
  const said: ReplicatorMessage[] = []
  nodes.loses = (_from, _to, message) => {
    said.push(message)
    return false
  }
  a.replicator.gossipTick()
  nodes.deliver()

  expect(said.map(({ type }) => type)).toEqual(['Root'])
  const bytes = said.map((each) => encode(replicatorProtocol.codec(undefined as never), each))
  expect(bytes[0]?.length).toBeLessThan(16)
})

it.each([1, 1_024])(
  'anti-entropy repair fixes 100 differing entries among 100,000 with less than 64 KB of traffic (maps: %i)',
  { tags: 'long' },
  (maps) => {
    const nodes = new Nodes('ab')
    const [a, b] = nodes.all as [Node, Node]
    const put = (i: number, value: number) =>
      a.update(LWWMapKey.create<string, number>(`map-${i % maps}`), (map) =>
        map.put(`entry-${i}`, value),
      )
    for (let i = 0; i < 100_000; i++) put(i, 1)
    nodes.deliver()
    nodes.loses = () => true
    for (let i = 0; i < 100; i++) put((i * 7_919) % 100_000, 2)
    nodes.deliver()
    // As if it had crashed with what it was about to send again.
    for (const node of nodes.all) node.replicator.membersChanged([])
    nodes.members([
      [a, 'Up'],
      [b, 'Up'],
    ])
    nodes.deliver()
    let bytes = 0
    nodes.loses = (_from, _to, message) => {
      bytes += encode(replicatorProtocol.codec(undefined as never), message).length
      return false
    }
    nodes.advance(1_000)
    b.replicator.gossipTick()
    nodes.deliver()

    expect(nodes.areEqual()).toBe(true)
    expect(bytes).toBeLessThan(64_000)
  },
)

it('a node in its initial sync neither starts nor receives a digest comparison', () => {
  const nodes = new Nodes('ab', { messageBytesMax: 200, windowBytes: 200 })
  const [a, b] = nodes.all as [Node, Node]
  nodes.members([[a, 'Up']])
  for (let i = 0; i < 50; i++) a.put(`key-${i}`, i)
  nodes.deliver()
  const said: string[] = []
  let left = 3
  nodes.loses = (_from, _to, { type }) => {
    said.push(type)
    return type === 'Delta' && left-- <= 0
  }
  const fresh = new Node('b')
  ;(nodes.all as Node[])[1] = fresh
  nodes.members([
    [a, 'Up'],
    [fresh, 'Up'],
  ])
  nodes.deliver()
  expect(fresh.replicator.members.isSynced).toBe(false)
  expect(said).toContain('Delta')
  said.length = 0
  a.replicator.gossipTick()
  fresh.replicator.gossipTick()
  nodes.deliver()

  expect(said).not.toContain('Root')
  expect(b.prices()).toBeUndefined()
})

describe('a new node', () => {
  it('receives all existing data, and then reports isComplete', () => {
    const nodes = new Nodes('ab', { messageBytesMax: 500, windowBytes: 1_000 })
    const [a, b] = nodes.all as [Node, Node]
    nodes.members([[a, 'Up']])
    for (let i = 0; i < 100; i++) a.put(`key-${i}`, i)
    a.update(Views, (counter) => counter.increment())
    const fresh = new Node('b')
    const members: readonly (readonly [Node, MemberStatus])[] = [
      [a, 'Up'],
      [fresh, 'Up'],
    ]
    ;(nodes.all as Node[])[1] = fresh
    nodes.members(members)
    expect(fresh.replicator.members.isSynced).toBe(false)
    nodes.deliver()

    expect(fresh.replicator.members.isSynced).toBe(true)
    expect(nodes.areEqual()).toBe(true)
    expect(b.prices()).toBeUndefined()
  })
})

it('a new node receives the full state from one member, and only the remaining differences from a second member', () => {
  const { nodes, a, b, c } = three()
  for (let i = 0; i < 500; i++) a.put(`key-${i}`, i)
  nodes.deliver()
  // Only b knows of this, and will never say it again by itself.
  nodes.loses = (from, _to, { type }) => from === b && type === 'Delta'
  b.update(Prices, (map) => map.remove('key-7'))
  nodes.deliver()
  const fresh = new Node('c')
  ;(nodes.all as Node[])[2] = fresh
  const sent = new Map<Node, number>()
  nodes.loses = (from, _to, message) => {
    if (message.type !== 'Delta') return false
    sent.set(from, (sent.get(from) ?? 0) + message.state.length)
    return false
  }
  for (const node of [a, b]) node.replicator.membersChanged([])
  nodes.members([
    [a, 'Up'],
    [b, 'Up'],
    [fresh, 'Up'],
  ])
  nodes.deliver()

  expect(fresh.replicator.members.isSynced).toBe(true)
  expect(fresh.prices()).toEqual(b.prices())
  expect(sent.get(a)).toBeGreaterThan(5_000)
  expect(sent.get(b)).toBeLessThan(200)
  expect(c.prices()).toBeDefined()
})

describe('data that the replicator cannot accept or send', () => {
  it('a peer refuses and counts a delta of the wrong CRDT type, which fails that majority write without affecting other keys', () => {
    const nodes = new Nodes('ab')
    const [a, b] = nodes.all as [Node, Node]
    nodes.loses = () => true
    b.update(GCounterKey.create('prices'), (counter) => counter.increment())
    nodes.deliver()
    nodes.loses = (from, _to, { type }) => from === b && type === 'Delta'
    const results = a.put('apple', 1, writeMajority({ timeoutMs }))
    const fine = a.update(Views, (counter) => counter.increment(), writeMajority({ timeoutMs }))
    nodes.deliver()

    expect(results).toEqual([{ type: 'Shortfall', reason: 'NotEnoughReplicas' }])
    expect(fine).toEqual([{ type: 'Success' }])
    expect(b.refused).toEqual(['prices: OtherType'])
    expect(b.replicator.counters.refusals.get('OtherType')).toBe(1)
  })

  it('a value that throws while being encoded is counted as NotEncodable, and other keys still replicate', () => {
    const { nodes, a, b } = three()
    const broken: CrdtType<GCounter> = {
      typeName: 'Broken',
      create: (replica) =>
        Object.assign(GCounter.create(replica), {
          writeChanges: () => {
            throw new Error('cannot')
          },
        }),
    }
    a.update(keyOf<GCounter, GCounter>('broken', broken), (counter) => counter.increment())
    a.put('apple', 1)
    nodes.deliver()

    expect(b.prices()).toEqual({ apple: 1 })
    expect(a.refused).toEqual(['broken: NotEncodable', 'broken: NotEncodable'])
    expect(a.replicator.counters.refusals.get('NotEncodable')).toBe(2)
    expect(a.replicator.parts.dissemination.isAllAcknowledged).toBe(true)
  })

  it('a message from a node that is not a member is ignored and counted as UnknownNode', () => {
    const { a } = three()
    const stranger = { address: 'x:1', uid: 'X' }
    a.replicator.receive(stranger, { type: 'Deletion', deletedAt: 0, number: 1, name: 'prices' })

    expect(a.replicator.table.find('prices')).toBeUndefined()
    expect(a.replicator.counters.refusals.get('UnknownNode')).toBe(1)
  })
})

it('a node that writes to a key during a partition drops the key once the partition heals, if the other side deleted it', () => {
  const nodes = new Nodes('ab')
  const [a, b] = nodes.all as [Node, Node]
  let isCut = true
  nodes.loses = () => isCut
  const deleted: DeleteResult[] = []
  a.put('apple', 1)
  a.replicator.delete(Prices, writeLocal, (result) => deleted.push(result))
  nodes.deliver()
  b.put('pear', 2)
  isCut = false
  for (let i = 0; i < 20; i++) nodes.advance(250)

  expect(deleted).toEqual([{ type: 'Success' }])
  expect(b.replicator.table.find('prices')?.isDeleted).toBe(true)
  expect(b.put('plum', 3)).toEqual([{ type: 'Deleted' }])
  expect(nodes.areEqual()).toBe(true)
})

it(
  'a joining node receives each of 5,000 keys only once, and is told that its sync is Complete only after the last key',
  { tags: 'long' },
  () => {
    const nodes = new Nodes('ab')
    const [a, b, fresh] = [...nodes.all, new Node('c')] as [Node, Node, Node]
    for (let i = 0; i < 5_000; i++)
      a.update(GCounterKey.create(`views-${i}`), (views) => views.increment())
    nodes.deliver()
    ;(nodes.all as Node[]).push(fresh)
    nodes.members([
      [a, 'Up'],
      [b, 'Up'],
      [fresh, 'Joining'],
    ])
    fresh.replicator.gossipTick()
    expect(fresh.types()).toEqual([])
    const sizes: number[] = []
    nodes.loses = (_, to, { type }) => {
      if (to === fresh && type === 'Complete') sizes.push(fresh.replicator.table.size)
      return false
    }
    nodes.members(nodes.all.map((node) => [node, 'Up']))
    nodes.deliver()

    expect(new Set(sizes)).toEqual(new Set([5_000]))
    expect(fresh.replicator.counters.deltasReceived).toBe(5_000)
  },
)
