import { describe, expect, it } from 'vitest'
import { Quorum, type QuorumEffect } from './quorum.ts'

const others = ['b', 'c', 'd', 'e']

describe('a quorum of two of four', () => {
  it('asks everybody at once, and is done with the second answer', () => {
    const quorum = new Quorum(others, 2, 4)

    expect(quorum.start()).toEqual(others.map((to) => ({ type: 'Send', to })))
    expect(quorum.answered('b')).toEqual([])
    expect(quorum.answered('d')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('counts a node once, however often it answers, and strangers never', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()

    expect([...quorum.answered('b'), ...quorum.answered('b'), ...quorum.answered('x')]).toEqual([])
    expect(quorum.answered('c')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('asks those again who have said nothing', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.answered('b')
    quorum.refused('c')

    expect(quorum.again()).toEqual([
      { type: 'Send', to: 'd' },
      { type: 'Send', to: 'e' },
    ])
  })

  it('fails as soon as the others are not enough', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.refused('b')
    quorum.refused('c')

    expect(quorum.refused('d')).toEqual([{ type: 'Done', outcome: 'Failure' }])
  })

  it('does not count the answer of a node that is gone', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.answered('b')
    quorum.refused('b')

    expect(quorum.answered('c')).toEqual([])
    expect(quorum.answered('b')).toEqual([])
    expect(quorum.answered('d')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('asks a node again whose answer is out of date, and does not count it meanwhile', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()
    quorum.answered('b')

    expect(quorum.outdated('b')).toEqual([{ type: 'Send', to: 'b' }])
    expect(quorum.answered('c')).toEqual([])
    expect(quorum.answered('b')).toEqual([{ type: 'Done', outcome: 'Success' }])
    expect(quorum.outdated('c')).toEqual([])
  })

  it('says nothing after it has said Timeout', () => {
    const quorum = new Quorum(others, 2, 4)
    quorum.start()

    expect(quorum.timedOut()).toEqual([{ type: 'Done', outcome: 'Timeout' }])
    expect([
      ...quorum.answered('b'),
      ...quorum.answered('c'),
      ...quorum.refused('d'),
      ...quorum.again(),
      ...quorum.timedOut(),
    ]).toEqual([])
  })
})

describe('a quorum that asks no more than it needs', () => {
  it('asks those again who have said nothing, and ten others at most', () => {
    const many = Array.from({ length: 15 }, (_, i) => `n${i}`)
    const quorum = new Quorum(many, 2, 2)
    const askedBy = (effects: readonly QuorumEffect[]) =>
      effects.map((effect) =>
        effect.type === 'Send' ? effect.to : 'outcome' in effect && effect.outcome,
      )

    expect(askedBy(quorum.start())).toEqual(['n0', 'n1'])
    quorum.answered('n1')
    expect(askedBy(quorum.again())).toEqual(['n0', ...many.slice(2, 12)])
    expect(askedBy(quorum.again())).toEqual(['n0', ...many.slice(2)])
  })

  it('asks another one at once for each that cannot answer', () => {
    const quorum = new Quorum(others, 2, 2)
    quorum.start()

    expect(quorum.refused('b')).toEqual([{ type: 'Send', to: 'd' }])
    expect(quorum.refused('d')).toEqual([{ type: 'Send', to: 'e' }])
    expect(quorum.refused('e')).toEqual([{ type: 'Done', outcome: 'Failure' }])
  })
})

it('is done at once when nobody has to answer', () => {
  expect(new Quorum(others, 0, 4).start()).toEqual([{ type: 'Done', outcome: 'Success' }])
})

it('fails at once when there are too few, and asks them nevertheless', () => {
  expect(new Quorum(['b'], 2, 1).start()).toEqual([
    { type: 'Send', to: 'b' },
    { type: 'Done', outcome: 'Failure' },
  ])
})

describe('a quorum whose success has to wait', () => {
  function held() {
    const node = { isCutOff: true }
    const quorum = new Quorum(['b', 'c', 'd', 'e'], 2, 4, () => node.isCutOff)
    quorum.start()
    quorum.answered('b')
    expect(quorum.answered('c')).toEqual([{ type: 'Held' }])
    node.isCutOff = false
    return quorum
  }

  it('succeeds when the wait has ended', () => {
    expect(held().check()).toEqual([{ type: 'Done', outcome: 'Success' }])
  })

  it('asks the others again only when a reply no longer counts', () => {
    const quorum = held()
    expect(quorum.again()).toEqual([])
    quorum.refused('c')
    expect(quorum.again()).toEqual(['d', 'e'].map((to) => ({ type: 'Send', to })))
  })

  it('needs another reply if a node that replied was removed meanwhile', () => {
    const quorum = held()
    quorum.refused('c')
    expect(quorum.check()).toEqual([])
    expect(quorum.answered('d')).toEqual([{ type: 'Done', outcome: 'Success' }])
  })
})
