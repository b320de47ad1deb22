import { describe, expect, it } from 'vitest'
import { Quorum, type QuorumEffect } from './quorum.ts'

const others = ['b', 'c', 'd', 'e']

describe('a Quorum that needs replies from two of four nodes', () => {
  it('sends to all four nodes at once, and succeeds on the second reply', () => {
    const quorum = new Quorum(others, 2, 4)

    expect(quorum.start()).toEqual(others.map((to) => ({ type: 'Send', to })))
    expect(quorum.replyReceived('b')).toEqual([])
    expect(quorum.replyReceived('d')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('counts repeated replies from a node once, and ignores replies from unknown nodes', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()

    expect([
      ...quorum.replyReceived('b'),
      ...quorum.replyReceived('b'),
      ...quorum.replyReceived('x'),
    ]).toEqual([])
    expect(quorum.replyReceived('c')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('resends only to the nodes that have neither replied nor refused', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.replyReceived('b')
    quorum.refusalReceived('c')

    expect(quorum.retry()).toEqual([
      { type: 'Send', to: 'd' },
      { type: 'Send', to: 'e' },
    ])
  })

  it('fails as soon as three nodes have refused', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.refusalReceived('b')
    quorum.refusalReceived('c')

    expect(quorum.refusalReceived('d')).toEqual([{ type: 'Done', outcome: 'Failure' }])
  })

  it('stops counting the reply of a node that is removed afterwards', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.replyReceived('b')
    quorum.refusalReceived('b')

    expect(quorum.replyReceived('c')).toEqual([])
    expect(quorum.replyReceived('b')).toEqual([])
    expect(quorum.replyReceived('d')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('resends to a node whose reply is outdated, and does not count that node until it replies again', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.replyReceived('b')

    expect(quorum.discardReply('b')).toEqual([{ type: 'Send', to: 'b' }])
    expect(quorum.replyReceived('c')).toEqual([])
    expect(quorum.replyReceived('b')).toEqual([{ type: 'Done', outcome: 'Success' }])
    expect(quorum.discardReply('c')).toEqual([])
  })

  it('produces no further effects after it has timed out', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()

    expect(quorum.timedOut()).toEqual([{ type: 'Done', outcome: 'Timeout' }])
    expect([
      ...quorum.replyReceived('b'),
      ...quorum.replyReceived('c'),
      ...quorum.refusalReceived('d'),
      ...quorum.retry(),
      ...quorum.timedOut(),
    ]).toEqual([])
  })
})

describe('a Quorum that first contacts only as many nodes as it needs', () => {
  it('resends to the nodes that have not replied, and to at most ten new nodes per retry', () => {
    const many = Array.from({ length: 15 }, (_, i) => `n${i}`)
    const quorum = new Quorum(many, 2, 2)
    const askedBy = (effects: readonly QuorumEffect[]) =>
      effects.map((effect) =>
        effect.type === 'Send' ? effect.to : 'outcome' in effect && effect.outcome,
      )

    expect(askedBy(quorum.start())).toEqual(['n0', 'n1'])
    quorum.replyReceived('n1')
    expect(askedBy(quorum.retry())).toEqual(['n0', ...many.slice(2, 12)])
    expect(askedBy(quorum.retry())).toEqual(['n0', ...many.slice(2)])
  })

  it('contacts another node at once after each refusal, and fails when too few are left', () => {
    const quorum = new Quorum(others, 2, 2)
    quorum.start()

    expect(quorum.refusalReceived('b')).toEqual([{ type: 'Send', to: 'd' }])
    expect(quorum.refusalReceived('d')).toEqual([{ type: 'Send', to: 'e' }])
    expect(quorum.refusalReceived('e')).toEqual([{ type: 'Done', outcome: 'Failure' }])
  })
})

it('Quorum succeeds at once when it needs no replies', () => {
  expect(new Quorum(others, 0, 4).start()).toEqual([{ type: 'Done', outcome: 'Success' }])
})

it('Quorum fails at once when there are too few nodes, but still sends its request to the nodes that exist', () => {
  expect(new Quorum(['b'], 2, 1).start()).toEqual([
    { type: 'Send', to: 'b' },
    { type: 'Done', outcome: 'Failure' },
  ])
})

describe('a Quorum that has enough replies but delays its success while this node is cut off from the cluster', () => {
  function held() {
    const node = { isCutOff: true }
    const quorum = new Quorum(['b', 'c', 'd', 'e'], 2, 4, () => node.isCutOff)
    quorum.start()
    quorum.replyReceived('b')
    expect(quorum.replyReceived('c')).toEqual([{ type: 'Held' }])
    node.isCutOff = false
    return quorum
  }

  it('succeeds once this node is no longer cut off', () => {
    expect(held().checkReached()).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('resends to the nodes that have not replied only after a node that did reply is removed', () => {
    const quorum = held()
    expect(quorum.retry()).toEqual([])
    quorum.refusalReceived('c')
    expect(quorum.retry()).toEqual(['d', 'e'].map((to) => ({ type: 'Send', to })))
  })

  it('needs another reply if a node that replied was removed meanwhile', () => {
    const quorum = held()
    quorum.refusalReceived('c')
    expect(quorum.checkReached()).toEqual([])
    expect(quorum.replyReceived('d')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })
})
