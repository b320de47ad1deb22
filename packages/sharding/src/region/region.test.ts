import type { UniqueAddress } from '@troupe/cluster'
import { describe, expect, it } from 'vitest'
import type { CoordinatorMessage, Envelope, RegionEffect } from '../messages.ts'
import { Region } from './region.ts'

const a: UniqueAddress = { address: 'a:1', uid: 'A' }
const b: UniqueAddress = { address: 'b:1', uid: 'B' }
const c: UniqueAddress = { address: 'c:1', uid: 'C' }

const regionOnA = (
  options: { readonly isHosting?: boolean; readonly needsLeases?: boolean } = {},
): Region => new Region({ self: a, shards: 10, isHosting: true, needsLeases: false, ...options })

const envelope = (shard: number, message: string): Envelope => ({ shard, entityId: 'x', message })

const home = (shard: number, node: UniqueAddress, epoch: number): CoordinatorMessage => ({
  type: 'Home',
  shard,
  home: { node, epoch },
})
const host = (shard: number, epoch: number): CoordinatorMessage => ({
  type: 'HostShard',
  shard,
  epoch,
})
const handOff = (shard: number, epoch: number): CoordinatorMessage => ({
  type: 'HandOff',
  shard,
  epoch,
})
const beginHandOff = (shard: number, node: UniqueAddress, epoch: number): CoordinatorMessage => ({
  type: 'BeginHandOff',
  shard,
  home: { node, epoch },
})

/** `Forward m1 to B`, `AskHome 3`, …: what a region has done, in words. */
function said(effects: readonly RegionEffect[]): readonly string[] {
  return effects.map((effect) => {
    switch (effect.type) {
      case 'ToCoordinator': {
        const { message } = effect
        if (!('shard' in message)) return message.type
        const epoch = message.type === 'ShardStopped' ? ` @${message.epoch}` : ''
        const by = message.type === 'Drained' ? ` by ${message.by.uid}` : ''
        return `${message.type} ${message.shard}${epoch}${by}`
      }
      case 'TellDrained':
        return `TellDrained ${effect.shard} to ${effect.home.node.uid}`
      case 'TellAsksBuffered':
        return `asks for ${effect.shard} to ${effect.home.node.uid}`
      case 'TellNotHere':
        return `TellNotHere ${effect.shard} to ${effect.to.uid}`
      case 'Deliver':
        return `Deliver ${String(effect.envelope.message)}`
      case 'Forward':
        return `Forward ${String(effect.envelope.message)} to ${effect.to.uid}`
      case 'StopEntities':
        return `StopEntities ${effect.shard}${effect.isHard ? ' hard' : ''}`
      case 'AcquireLease':
      case 'ReleaseLease':
        return `${effect.type} ${effect.shard}`
      default:
        return effect satisfies never
    }
  })
}

describe('a message for a shard whose owner the region does not know', () => {
  it('is buffered, and the region asks the coordinator only once', () => {
    const region = regionOnA()

    expect(region.destination(3)).toBe('Keep')
    expect(said(region.buffer(envelope(3, 'm1')))).toEqual(['AskHome 3'])
    expect(said(region.buffer(envelope(3, 'm2')))).toEqual([])
    expect(region.bufferedCount).toBe(2)
  })

  it('is forwarded in arrival order once the owner is known, and later messages are routed directly', () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'))
    region.buffer(envelope(4, 'other'))
    region.buffer(envelope(3, 'm2'))

    expect(said(region.receive(home(3, b, 1)))).toEqual(['Forward m1 to B', 'Forward m2 to B'])
    expect(region.destination(3)).toEqual(b)
    expect(region.bufferedCount).toBe(1)
  })

  it('makes the region repeat its AskHome request until the coordinator replies', () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'))

    expect(said(region.retryHomeRequests())).toEqual(['AskHome 3'])
    expect(said(region.receive({ type: 'RegisterAck', term: 1 }))).toEqual(['AskHome 3'])
    region.receive(home(3, b, 1))
    expect(said(region.retryHomeRequests())).toEqual([])
  })

  it('is delivered locally once the region receives HostShard', () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'))

    expect(said(region.receive(host(3, 1)))).toEqual(['Deliver m1'])
    expect(region.destination(3)).toBe('Here')
    expect(region.epochOf(3)).toBe(1)
  })

  it('is delivered locally when a Home reply names this node, even before HostShard arrives', () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'))

    expect(said(region.receive(home(3, a, 1)))).toEqual(['Deliver m1'])
    expect(said(region.receive(host(3, 1)))).toEqual([])
  })
})

describe("a region's routing", () => {
  it("sends NotHere to a node that misrouted messages to the region, and forwards those messages once the shard's owner is known", () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'), b)
    region.buffer(envelope(3, 'm2'), b)
    region.buffer(envelope(3, 'm3'))

    expect(said(region.receive(home(3, c, 1)))).toEqual([
      'TellNotHere 3 to B',
      'Forward m1 to C',
      'Forward m2 to C',
      'Forward m3 to C',
    ])
  })

  it('sends no NotHere to a node whose message merely arrived before the region was told to host the shard', () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'), b)

    expect(said(region.receive(host(3, 1)))).toEqual(['Deliver m1'])
  })

  it("ignores the announcement of a shard's owner if its epoch is older than the epoch already known", () => {
    const region = regionOnA()
    region.receive(home(3, b, 2))
    region.receive(home(3, c, 1))

    expect(region.destination(3)).toEqual(b)
  })

  it("forgets a shard's owner on a NotHere message from that owner, but not from another node", () => {
    const region = regionOnA()
    region.receive(home(3, b, 1))
    region.forgetStaleHome(c, 3)
    expect(region.destination(3)).toEqual(b)

    region.forgetStaleHome(b, 3)
    expect(region.destination(3)).toBe('Keep')
  })

  it('forgets the owners of only those shards that were on a removed node', () => {
    const region = regionOnA()
    region.receive(home(3, b, 1))
    region.receive(home(4, c, 1))
    region.onNodeRemoved(b)

    expect(region.destination(3)).toBe('Keep')
    expect(region.destination(4)).toEqual(c)
  })

  it("keeps a removed node's shard in shardsInUse until the region has registered again", () => {
    const region = regionOnA()
    region.receive(home(3, b, 1))
    region.onNodeRemoved(b)
    expect([...region.shardsInUse]).toEqual([3])

    region.receive({ type: 'RegisterAck', term: 2 })
    expect([...region.shardsInUse]).toEqual([])
  })
})

describe('a region during a shard handoff', () => {
  it('sends Drained to the old owner and buffers further messages', () => {
    const region = regionOnA()
    region.receive(home(3, b, 1))

    expect(said(region.receive(beginHandOff(3, b, 1)))).toEqual(['TellDrained 3 to B'])
    expect(region.destination(3)).toBe('Keep')
  })

  it('keeps routing to the new owner when a late BeginHandOff arrives for an older epoch', () => {
    const region = regionOnA()
    region.receive(home(3, c, 2))
    region.receive(beginHandOff(3, b, 1))

    expect(region.destination(3)).toEqual(c)
  })

  it('keeps hosting the shard until HandOff, then stops its entities and buffers new messages', () => {
    const region = regionOnA()
    region.receive(host(3, 1))
    expect(said(region.receive(beginHandOff(3, a, 1)))).toEqual(['Drained 3 by A'])
    expect(said(region.reportDrained(b, 3, 1))).toEqual(['Drained 3 by B'])
    expect(region.destination(3)).toBe('Here')

    expect(said(region.receive(handOff(3, 1)))).toEqual(['StopEntities 3'])
    expect(region.destination(3)).toBe('Keep')
    expect(said(region.receive(handOff(3, 1)))).toEqual([])
  })

  it("forwards messages that were waiting for a local entity to the shard's new owner first, before messages buffered later", () => {
    const region = regionOnA()
    region.receive(host(3, 1))
    region.receive(handOff(3, 1))
    region.buffer(envelope(3, 'm3'))
    region.prependToBuffer(3, [envelope(3, 'm1'), envelope(3, 'm2')])

    expect(said(region.onShardStopped(3))).toEqual(['ShardStopped 3 @1', 'AskHome 3'])
    expect(said(region.receive(home(3, b, 2)))).toEqual([
      'Forward m1 to B',
      'Forward m2 to B',
      'Forward m3 to B',
    ])
    expect(region.bufferedCount).toBe(0)
  })
})

describe("a region's handling of shard epochs", () => {
  it('replies ShardStopped again, instead of hosting the shard, when told to host it in an epoch that has ended', () => {
    const region = regionOnA()
    region.receive(host(3, 1))
    region.receive(handOff(3, 1))
    region.onShardStopped(3)

    expect(said(region.receive(host(3, 1)))).toEqual(['ShardStopped 3 @1'])
    expect(said(region.receive(home(3, a, 1)))).toEqual(['ShardStopped 3 @1'])
    expect(said(region.receive(handOff(3, 1)))).toEqual(['ShardStopped 3 @1'])
    expect(region.destination(3)).toBe('Keep')
    expect(said(region.receive(host(3, 2)))).toEqual([])
    expect(region.destination(3)).toBe('Here')
  })

  it('does not host a shard in an epoch whose HandOff arrived before HostShard', () => {
    const region = regionOnA()

    expect(said(region.receive(handOff(3, 5)))).toEqual(['ShardStopped 3 @5'])
    expect(said(region.receive(host(3, 5)))).toEqual(['ShardStopped 3 @5'])
  })

  it('ignores a HandOff whose epoch is older than the epoch in which the region hosts the shard', () => {
    const region = regionOnA()
    region.receive(host(3, 2))

    expect(said(region.receive(handOff(3, 1)))).toEqual([])
    expect(region.destination(3)).toBe('Here')
  })

  it("stops a hosted shard's entities before it hosts that shard again in a newer epoch", () => {
    const region = regionOnA()
    region.receive(host(3, 1))

    expect(said(region.receive(host(3, 2)))).toEqual(['StopEntities 3'])
    expect(region.epochOf(3)).toBe(1)
    region.onShardStopped(3)
    region.receive(host(3, 2))
    expect(region.epochOf(3)).toBe(2)
  })
})

describe('a region that must not host shards', () => {
  it('stops all entities at once on pauseHosting, and ignores HostShard until resumeHosting', () => {
    const region = regionOnA()
    region.receive(host(3, 1))
    region.receive(host(4, 1))
    region.receive(handOff(4, 1))

    expect(said(region.pauseHosting())).toEqual(['StopEntities 3 hard', 'StopEntities 4 hard'])
    region.onShardStopped(3)
    region.onShardStopped(4)
    expect(said(region.receive(host(5, 1)))).toEqual([])
    expect(region.registration(7).hosted.size).toBe(0)

    region.resumeHosting()
    region.receive(host(5, 1))
    expect(region.destination(5)).toBe('Here')
  })

  it('replies to HostShard with ShardStopped after endHosting, and still routes to other nodes', () => {
    const region = regionOnA()
    region.endHosting()
    region.resumeHosting()

    expect(said(region.receive(host(3, 1)))).toEqual(['ShardStopped 3 @1'])
    region.receive(home(3, b, 2))
    expect(region.destination(3)).toEqual(b)
  })

  it('replies to HostShard with ShardStopped if it is only a proxy', () => {
    const region = regionOnA({ isHosting: false })

    expect(said(region.receive(host(3, 1)))).toEqual(['ShardStopped 3 @1'])
    expect(region.registration(7)).toMatchObject({ isHosting: false })
  })
})

describe('a region that uses leases or epoch fencing', () => {
  it("buffers a shard's messages until it has acquired the shard's lease", () => {
    const region = regionOnA({ needsLeases: true })
    region.buffer(envelope(3, 'm1'))
    expect(said(region.receive(host(3, 1)))).toEqual(['AcquireLease 3'])
    expect(region.destination(3)).toBe('Keep')
    expect(region.registration(7).hosted).toEqual(new Map([[3, 1]]))

    expect(said(region.onLeaseAcquired(3))).toEqual(['Deliver m1'])
    expect(region.destination(3)).toBe('Here')
    expect(said(region.onLeaseAcquired(3))).toEqual([])
  })

  it("force-stops a shard's entities when the lease is lost, and does not host the shard again in that epoch", () => {
    const region = regionOnA({ needsLeases: true })
    region.receive(host(3, 1))
    region.onLeaseAcquired(3)

    expect(said(region.onLeaseLost(3))).toEqual(['StopEntities 3 hard'])
    expect(said(region.onShardStopped(3))).toEqual(['ReleaseLease 3', 'ShardStopped 3 @1'])
    expect(said(region.receive(host(3, 1)))).toEqual(['ShardStopped 3 @1'])
    expect(said(region.receive(host(3, 2)))).toEqual(['AcquireLease 3'])
  })

  it('force-stops only the shard whose epoch a store has refused', () => {
    const region = regionOnA()
    region.receive(host(3, 5))
    region.receive(host(4, 6))

    expect(said(region.onEpochRefused(4))).toEqual([])
    expect(said(region.onEpochRefused(5))).toEqual(['StopEntities 3 hard'])
    expect(said(region.onShardStopped(3))).toEqual(['ShardStopped 3 @5'])
    expect(region.destination(4)).toBe('Here')
  })

  it('releases the lease without opening the shard if HandOff arrives before the lease is acquired', () => {
    const region = regionOnA({ needsLeases: true })
    region.receive(host(3, 1))

    expect(said(region.receive(handOff(3, 1)))).toEqual(['StopEntities 3'])
    expect(said(region.onLeaseAcquired(3))).toEqual([])
    expect(said(region.onShardStopped(3))).toEqual(['ReleaseLease 3', 'ShardStopped 3 @1'])
  })
})

describe('Region.registration', () => {
  it('reports the hosted shards with their epochs, and whether the node is leaving', () => {
    const region = regionOnA()
    region.receive(host(3, 1))
    region.receive(host(4, 7))
    region.receive(handOff(4, 7))
    region.markLeaving()

    expect(region.registration(7)).toEqual({
      type: 'Register',
      shards: 10,
      hosted: new Map([
        [3, 1],
        [4, 7],
      ]),
      isHosting: true,
      isLeaving: true,
      term: 7,
    })
  })
})

describe('Region.takeAllBuffered', () => {
  it('returns the buffered messages of all shards, and empties the buffer', () => {
    const region = regionOnA()
    region.buffer(envelope(3, 'm1'))
    region.buffer(envelope(4, 'm2'))

    expect(region.takeAllBuffered().map(({ message }) => message)).toEqual(['m1', 'm2'])
    expect(region.bufferedCount).toBe(0)
    expect(region.takeAllBuffered()).toEqual([])
  })
})

it("a shard's new owner stops waiting for the old owner's queued messages, and opens the shard, once those messages are overdue", () => {
  const old = { node: { address: 'old:1', uid: 'O' }, epoch: 1 }
  const owner = new Region({
    self: { address: 'new:1', uid: 'N' },
    shards: 1,
    isHosting: true,
    needsLeases: false,
  })
  owner.receive({ type: 'BeginHandOff', shard: 0, home: old })
  owner.expectBacklog(0, old, 100)
  owner.receive({ type: 'HostShard', shard: 0, epoch: 2 })
  owner.stopAwaitingBacklog(0, { ...old, epoch: 2 })
  expect([owner.isOpen(0), owner.overdueBacklogs(99)]).toEqual([false, []])

  for (const [shard, from] of owner.overdueBacklogs(100)) owner.stopAwaitingBacklog(shard, from)
  expect(owner.isOpen(0)).toBe(true)
})

describe('a region whose shard handoff is unknown to a new coordinator', () => {
  it('requests the handoff again with StopShards, and buffers messages until the shard has a new owner', () => {
    const region = regionOnA()
    region.receive(beginHandOff(3, b, 1))
    region.buffer(envelope(3, 'm1'))

    expect(region.receive(home(3, b, 1))).toEqual([
      { type: 'ToCoordinator', message: { type: 'StopShards', request: 0, shards: [3], epoch: 1 } },
    ])
    expect(region.destination(3)).toBe('Keep')
    expect(said(region.receive(beginHandOff(3, b, 1)))).toEqual(['TellDrained 3 to B', 'AskHome 3'])
    expect(said(region.receive(home(3, c, 2)))).toEqual(['Forward m1 to C'])
  })
})
