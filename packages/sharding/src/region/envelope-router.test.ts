import type { Extension } from '@troupe/actor'
import { WaitingBytes } from '@troupe/actor/spi'
import { describe, expect, it } from 'vitest'
import { AskTracker } from './ask-tracker.ts'
import type { Entity } from './entities.ts'
import { EnvelopeRouter, type Recipients, type Route } from './envelope-router.ts'
import type { Envelope, RegionEffect, RegionTraffic } from '../messages.ts'
import { Region } from './region.ts'
import { shardOf } from '../shard-id.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }
const SHARDS = 10
const X = shardOf('x', SHARDS)

/** Entities that write down what they get. */
class Entities implements Recipients {
  readonly parkedCount = 0
  readonly backlogBytes = 0
  readonly awaitsRestart = (): boolean => false
  readonly got: unknown[] = []
  readonly runningIds = new Set<string>()
  readonly ending = new Set<string>()
  readonly entityCounts = {
    countsByShard: new Map<number, number>(),
    size: 0,
    bufferedTotal: 0,
    bufferedCount: 0,
  }

  getRunning(id: string): Entity | undefined {
    return this.runningIds.has(id) ? ({ id, shard: shardOf(id, SHARDS) } as Entity) : undefined
  }
  isRunning({ id }: Entity): boolean {
    return this.runningIds.has(id)
  }
  tell(_entity: Entity, message: unknown): void {
    this.got.push(message)
  }
  mustBuffer(entityId: string): boolean {
    return this.ending.has(entityId)
  }
  deliver({ entityId, message }: Envelope): void {
    this.runningIds.add(entityId)
    this.got.push(message)
  }
  stopAll(): readonly Envelope[] {
    return [{ shard: X, entityId: 'x', message: 'waited' }]
  }
}

function fixture(bufferMax = 10): {
  readonly region: Region
  readonly router: EnvelopeRouter
  readonly entities: Entities
  readonly mailbox: Route[]
  readonly sent: (readonly [string, RegionTraffic])[]
  readonly dropped: (readonly [unknown, string])[]
} {
  const region = new Region({ self: a, shards: SHARDS, isHosting: true, needsLeases: false })
  const mailbox: Route[] = []
  const sent: (readonly [string, RegionTraffic])[] = []
  const dropped: (readonly [unknown, string])[] = []
  const links = {
    sendToPeer: (node: typeof a, traffic: RegionTraffic) => void sent.push([node.uid, traffic]),
    drop: ({ message }: Envelope, reason: string) => void dropped.push([message, reason]),
    hasQueueFor: () => false,
    queuedCount: 0,
    dropQueued: () => {},
    dropUnroutable: () => expect.unreachable(),
    warnOfShardMismatch: () => expect.unreachable(),
  }
  const router = new EnvelopeRouter(
    {
      links,
      type: { shardOf },
      settings: { shards: SHARDS, bufferMax },
      cluster: {
        system: {
          tap: null,
          extension: (wanted: Extension<unknown>) =>
            wanted === WaitingBytes.extension
              ? new WaitingBytes(Infinity, () => 0)
              : new AskTracker(),
        },
      },
    } as never,
    region,
    (route) => mailbox.push(route),
  )
  const entities = new Entities()
  router.open(entities)
  return { region, router, entities, mailbox, sent, dropped }
}

describe('EnvelopeRouter, for a local entity', () => {
  it('delivers a message directly if the entity is running', () => {
    const { region, router, entities, mailbox } = fixture()
    region.receive({ type: 'HostShard', shard: X, epoch: 1 })
    entities.runningIds.add('x')

    router.route('x', 'm1')

    expect(entities.got).toEqual(['m1'])
    expect(mailbox).toEqual([])
  })

  it("queues a message in the region's mailbox if the entity that the caller has cached has stopped", () => {
    const { region, router, entities, mailbox } = fixture()
    region.receive({ type: 'HostShard', shard: X, epoch: 1 })
    entities.runningIds.add('x')
    const last = router.route('x', 'm1')
    router.route('x', 'm2', last)
    entities.runningIds.delete('x')

    expect(router.route('x', 'm3', last)).toBeUndefined()

    expect(entities.got).toEqual(['m1', 'm2'])
    expect(mailbox.map(({ envelope }) => envelope.message)).toEqual(['m3'])
  })

  it('does not let a local or remote message overtake a queued message of the same shard', () => {
    const { region, router, entities, mailbox } = fixture()
    region.receive({ type: 'HostShard', shard: X, epoch: 1 })
    router.route('x', 'm1')
    entities.runningIds.add('x')
    router.route('x', 'm2')
    router.routeFromPeer(b, { type: 'Envelope', shard: X, entityId: 'x', message: 'm3' })
    expect(entities.got).toEqual([])

    for (const route of mailbox.splice(0)) router.onRouteCommand(route)
    router.route('x', 'm4')

    expect(entities.got).toEqual(['m1', 'm2', 'm3', 'm4'])
    expect(mailbox).toEqual([])
  })

  it('drops a message with ShardBufferFull if the entity is stopping and the buffer is full', () => {
    const { region, router, entities, mailbox, dropped } = fixture(2)
    region.receive({ type: 'HostShard', shard: X, epoch: 1 })
    entities.ending.add('x')
    entities.entityCounts.bufferedCount = 2
    router.route('x', 'm1')

    for (const route of mailbox) router.onRouteCommand(route)

    expect(dropped).toEqual([['m1', 'ShardBufferFull']])
  })
})

describe('EnvelopeRouter, for a remote entity', () => {
  it('sends a message directly unless an earlier message of the same shard is still queued', () => {
    const { region, router, mailbox, sent } = fixture()
    router.route('x', 'm1')
    region.receive({ type: 'Home', shard: X, home: { node: b, epoch: 1 } })
    router.route('x', 'm2')
    expect(sent).toEqual([])

    const effects = mailbox.flatMap((route): readonly RegionEffect[] =>
      router.onRouteCommand(route),
    )
    router.route('x', 'm3')

    expect(effects.map((effect) => effect.type)).toEqual(['Forward', 'Forward'])
    expect(sent).toMatchObject([['B', { type: 'Envelope', message: 'm3' }]])
  })

  it("buffers a message misrouted here by another node, and asks the coordinator for the shard's owner instead of forwarding it", () => {
    const { region, router, mailbox, sent } = fixture()
    region.receive({ type: 'Home', shard: X, home: { node: b, epoch: 1 } })
    router.routeFromPeer(b, { type: 'Envelope', shard: X, entityId: 'x', message: 'm1' })

    const effects = mailbox.flatMap((route): readonly RegionEffect[] =>
      router.onRouteCommand(route),
    )

    expect(effects).toEqual([{ type: 'ToCoordinator', message: { type: 'AskHome', shard: X } }])
    expect(sent).toEqual([])
    expect(router.bufferedCount).toBe(1)
  })
})

describe('EnvelopeRouter, for a shard with an unknown owner', () => {
  it('buffers up to bufferMax messages, and drops further messages with ShardBufferFull', () => {
    const { router, mailbox, dropped } = fixture(2)
    for (const message of ['m1', 'm2', 'm3']) router.route('x', message)

    for (const route of mailbox) router.onRouteCommand(route)

    expect(router.bufferedCount).toBe(2)
    expect(dropped).toEqual([['m3', 'ShardBufferFull']])
  })
})

describe('a closed EnvelopeRouter', () => {
  it('drops buffered, queued and newly arriving messages with the reason given to the first close() call', () => {
    const { router, mailbox, dropped } = fixture()
    router.route('x', 'kept')
    for (const route of mailbox.splice(0)) router.onRouteCommand(route)
    router.route('x', 'queued')

    router.close('NodeLeftCluster')
    router.close('ShardRegionStopped')
    for (const route of mailbox) router.onRouteCommand(route)
    router.route('x', 'late')
    router.routeFromPeer(b, { type: 'Envelope', shard: X, entityId: 'x', message: 'late too' })

    expect(dropped).toEqual(
      ['waited', 'kept', 'queued', 'late', 'late too'].map((each) => [each, 'NodeLeftCluster']),
    )
  })
})
