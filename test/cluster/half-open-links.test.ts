import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { counterOn } from './counter.ts'
import { linkEventsOf } from './link-observer.ts'
import { speakerOn, watcherOn } from './watcher.ts'

/** A connection that one end has lost and the other still believes in, for as long as the test runs. */
describe('a half-open link', () => {
  it.each([
    ['without a cluster secret', {}],
    ['with a cluster secret', { secret: 'a secret that all nodes of this cluster know' }],
  ])(
    'is closed and reopened on both the control and ordinary streams, and no member is removed (%s)',
    async (_, settings) => {
      await using cluster = await TestCluster.start({ nodes: 3, settings, arbiter: false })
      const [a, b] = cluster.nodes
      const { ref, numbers } = counterOn(b, a)
      ref.tell({ number: 1 })
      await cluster.clock.advance('1s')
      const events = linkEventsOf(a)

      cluster.network.halfOpen(b, a)
      ref.tell({ number: 2 })
      await cluster.clock.advance('25s')
      ref.tell({ number: 3 })
      await cluster.clock.advance('1m')

      expect(numbers).toEqual([1, 3])
      const closed = events.flatMap((event) =>
        event.type === 'LinkClosed' && event.node.address === b.address ? [event] : [],
      )
      expect(closed.map(({ stream }) => stream).sort()).toEqual(['control', 'ordinary'])
      expect(closed.every(({ reason }) => reason.startsWith('no acknowledgement'))).toBe(true)
      expect(cluster.isFormed()).toBe(true)
    },
  )

  it('does not prevent a restarted peer from rejoining and receiving messages', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes

    // As when the machine of b is switched off and on again.
    cluster.network.halfOpen(b, a)
    cluster.network.halfOpen(b, c)
    await b.restart()
    const { ref, numbers } = counterOn(b, a)
    await cluster.clock.until(() => cluster.isFormed(), '8s')
    ref.tell({ number: 1 })
    await cluster.clock.advance('1s')

    expect(numbers).toEqual([1])
  })

  it('does not prevent a watcher from being notified that a remote actor has stopped', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const watcher = watcherOn(a)
    const speaker = speakerOn(b)
    watcher.watch(b.refFor(a, speaker))
    await cluster.clock.advance('1s')

    cluster.network.halfOpen(a, b)
    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('25s')

    expect(watcher.heard).toEqual([`end of ${b.refFor(a, speaker).path}`])
    expect(cluster.isFormed()).toBe(true)
  })
})

describe('a link to a peer that reads slowly', () => {
  it('stays open and delivers all messages of a two-minute backlog', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    ref.tell({ number: 0 })
    await cluster.clock.advance('1s')
    const events = linkEventsOf(a)

    // Two minutes' worth of messages: what is sent last is confirmed long after it was sent.
    cluster.network.slowReader(10_000, b)
    for (let number = 1; number <= 24; number++) {
      ref.tell({ number, picture: new Uint8Array(50_000) } as { readonly number: number })
    }
    await cluster.clock.advance('3m')

    expect(numbers).toHaveLength(25)
    expect(events.filter(({ type }) => type === 'LinkClosed')).toEqual([])
  })
})
