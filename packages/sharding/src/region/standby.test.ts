import { describe, expect, it } from 'vitest'
import { Standby } from './standby.ts'

const A = { address: 'a:1', uid: '1' }
const B = { address: 'b:1', uid: '2' }

function beside(peers: readonly (typeof A)[], hostsMin = 1): Standby {
  const standby = new Standby({ hostsMin, replyTimeoutMs: 2_000 })
  standby.updatePeers(peers, 0)
  return standby
}

function hostsAt(standby: Standby, now: number): boolean {
  standby.updateIsHosting(now)
  return standby.isHosting
}

describe('a region on standby', () => {
  it('hosts shards at once when it has no peers', () => {
    expect(hostsAt(beside([]), 0)).toBe(true)
  })

  it('hosts shards as soon as all peers have replied that they are not ready', () => {
    const standby = beside([A, B])
    standby.onReadinessReply(A, false)
    expect(hostsAt(standby, 1)).toBe(false)
    standby.onReadinessReply(B, false)
    expect(hostsAt(standby, 2)).toBe(true)
  })

  it('starts hosting after replyTimeoutMs if a peer does not reply', () => {
    const standby = beside([A])
    expect([hostsAt(standby, 1_999), hostsAt(standby, 2_000)]).toEqual([false, true])
  })

  it('does not host shards while a peer that is ready to host is a cluster member', () => {
    const standby = beside([A, B])
    standby.onReadinessReply(A, true)
    standby.onReadinessReply(B, false)
    expect(hostsAt(standby, 60_000)).toBe(false)
    standby.updatePeers([B], 60_000)
    expect(hostsAt(standby, 60_000)).toBe(true)
  })

  it('queries a new peer once, and keeps hosting until that peer replies that it is ready', () => {
    const standby = beside([])
    expect(standby.updateIsHosting(0)).toBe(true)
    expect(standby.updatePeers([A], 10)).toEqual([A])
    expect(standby.updatePeers([A], 20)).toEqual([])
    expect(standby.updateIsHosting(20)).toBe(false)
    standby.onReadinessReply(A, true)
    expect(hostsAt(standby, 30)).toBe(false)
  })

  it('hosts shards despite a ready peer if it is needed to reach the hostsMin minimum, but only until a shard has an owner', () => {
    const standby = beside([A], 2)
    standby.onReadinessReply(A, true)
    expect(hostsAt(standby, 1)).toBe(true)
    standby.onAllocationSeen()
    expect(hostsAt(standby, 2)).toBe(false)
  })
})
