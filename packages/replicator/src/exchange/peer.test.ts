import { describe, expect, it } from 'vitest'
import { Peer } from './peer.ts'

const node = { address: 'b:1', uid: 'B' }

function peer(settings: Partial<{ windowBytes: number; resendMs: number }> = {}): Peer {
  return new Peer(node, { windowBytes: 1_000, resendMs: 500, ...settings }, () => 0)
}

/** A peer that has got, and knows that it has got, all that was here when it came. */
function knownPeer(settings: Partial<{ windowBytes: number; resendMs: number }> = {}): Peer {
  const known = peer(settings)
  known.ackReceived(known.syncCompleteSent(0), 1)
  return known
}

describe('Peer, when the remote node acknowledges promptly', () => {
  it('has no backlog and nothing in flight once the sent changes are acknowledged', () => {
    const b = knownPeer()
    b.queueChanges('k', 3, 5)
    const number = b.deltaSent('k', 3, 5, 10, 0)

    expect([...b.keysToSend]).toEqual([])
    expect(b.hasAcknowledged('k', 5)).toBe(false)
    b.ackReceived(number, 1)
    expect(b.hasAcknowledged('k', 5)).toBe(true)
    expect([b.keysBehind, b.inFlightCount]).toEqual([0, 0])
  })

  it('allows the next change to be sent while the previous change is still unacknowledged', () => {
    const b = knownPeer()
    b.queueChanges('k', 3, 5)
    const first = b.deltaSent('k', 3, 5, 10, 0)
    b.queueChanges('k', 5, 6)

    expect(b.nextChangeToSend('k')).toBe(5)
    const second = b.deltaSent('k', 5, 6, 10, 1)
    b.ackReceived(first, 1)
    expect(b.hasAcknowledged('k', 5)).toBe(true)
    expect(b.hasAcknowledged('k', 6)).toBe(false)
    b.ackReceived(second, 1)
    expect(b.keysBehind).toBe(0)
  })
})

it('Peer.expectedLatencyMs grows with the acknowledgment delay, and is higher still after a message is overdue', () => {
  const [b, c] = [knownPeer(), knownPeer()]
  for (const each of [b, c]) each.queueChanges('k', 3, 5)
  b.ackReceived(b.deltaSent('k', 3, 5, 10, 0), 2)
  const number = c.deltaSent('k', 3, 5, 10, 0)
  c.ackReceived(number, 8)
  expect(b.expectedLatencyMs).toBeLessThan(c.expectedLatencyMs)
  b.queueChanges('k', 5, 6)
  b.deltaSent('k', 5, 6, 10, 10)
  b.requeueOverdue(510)

  expect(b.expectedLatencyMs).toBeGreaterThan(c.expectedLatencyMs)
})

describe('Peer, with an unacknowledged message', () => {
  it('resends from the last acknowledged change after resendMs', () => {
    const b = knownPeer()
    b.queueChanges('k', 3, 5)
    b.deltaSent('k', 3, 5, 10, 0)
    b.queueChanges('k', 5, 6)
    b.deltaSent('k', 5, 6, 10, 100)

    expect(b.requeueOverdue(499)).toBe(false)
    expect(b.requeueOverdue(500)).toBe(true)
    expect([...b.keysToSend]).toEqual(['k'])
    expect(b.nextChangeToSend('k')).toBe(3)
  })

  it("still resends that message's changes even if a later message is acknowledged", () => {
    const b = knownPeer()
    b.queueChanges('k', 3, 5)
    b.deltaSent('k', 3, 5, 10, 0)
    b.queueChanges('k', 5, 6)
    b.ackReceived(b.deltaSent('k', 5, 6, 10, 1), 1)

    expect(b.hasAcknowledged('k', 6)).toBe(false)
    b.requeueOverdue(500)
    expect(b.nextChangeToSend('k')).toBe(3)
  })

  it('ignores an acknowledgment that arrives after the message was declared lost', () => {
    const b = knownPeer()
    b.queueChanges('k', 3, 5)
    const number = b.deltaSent('k', 3, 5, 10, 0)
    b.requeueOverdue(500)

    expect(b.ackReceived(number, 1)).toBeUndefined()
    expect(b.hasAcknowledged('k', 5)).toBe(false)
  })

  it('doubles the resend delay after a timeout, and resets it after an acknowledgment', () => {
    const b = knownPeer()
    b.queueChanges('k', 0, 1)
    b.deltaSent('k', 0, 1, 10, 0)
    b.requeueOverdue(500)
    b.deltaSent('k', 0, 1, 10, 500)

    expect(b.requeueOverdue(1_499)).toBe(false)
    expect(b.requeueOverdue(1_500)).toBe(true)
    const number = b.deltaSent('k', 0, 1, 10, 1_500)
    b.ackReceived(number, 1)
    b.queueChanges('k', 1, 2)
    b.deltaSent('k', 1, 2, 10, 1_600)
    expect(b.requeueOverdue(2_100)).toBe(true)
  })

  it('waits longer than resendMs before resending if earlier acknowledgments were slow', () => {
    const b = knownPeer()
    for (let at = 0; at < 20_000; at += 1_000) {
      b.queueChanges('k', at, at + 1)
      const number = b.deltaSent('k', at, at + 1, 10, at)
      b.ackReceived(number, at + 400)
    }
    b.queueChanges('k', 20_000, 20_001)
    b.deltaSent('k', 20_000, 20_001, 10, 20_000)

    expect(b.requeueOverdue(21_000)).toBe(false)
    expect(b.requeueOverdue(21_700)).toBe(true)
  })

  it('allows an immediate resend when the remote node becomes reachable again', () => {
    const b = knownPeer()
    b.queueChanges('k', 0, 1)
    b.deltaSent('k', 0, 1, 10, 0)
    b.requeueOverdue(500)
    b.deltaSent('k', 0, 1, 10, 500)
    b.becameReachable()

    expect(b.nextChangeToSend('k')).toBe(0)
    expect(b.hasWindowSpace).toBe(true)
  })
})

it('Peer.reachable does not resend in-flight changes if no message to that peer has timed out', () => {
  const b = knownPeer()
  b.queueChanges('k', 0, 1)
  const number = b.deltaSent('k', 0, 1, 10, 0)
  b.becameReachable()

  expect(b.nextChangeToSend('k')).toBeUndefined()
  b.ackReceived(number, 1)
  expect(b.keysBehind).toBe(0)
})

describe('the send window of a Peer', () => {
  it('is full once windowBytes are in flight, and opens again after an acknowledgment', () => {
    const b = knownPeer({ windowBytes: 100 })
    b.queueChanges('k', 0, 9)
    const first = b.deltaSent('k', 0, 3, 60, 0)
    expect(b.hasWindowSpace).toBe(true)
    b.deltaSent('k', 3, 6, 60, 0)

    expect(b.hasWindowSpace).toBe(false)
    b.ackReceived(first, 1)
    expect(b.hasWindowSpace).toBe(true)
    expect(b.nextChangeToSend('k')).toBe(6)
  })

  it('shrinks to 8 messages after a timeout', () => {
    const b = knownPeer({ windowBytes: 1_000_000 })
    for (let i = 0; i < 20; i++) b.queueChanges(`k${i}`, 0, 1)
    for (const name of b.keysToSend) b.deltaSent(name, 0, 1, 1, 0)
    b.requeueOverdue(500)
    let probes = 0
    for (const name of b.keysToSend) {
      if (!b.hasWindowSpace) break
      b.deltaSent(name, 0, 1, 1, 500)
      probes++
    }

    expect(probes).toBe(8)
  })
})

describe('Peer, during the initial sync of a new node', () => {
  it('announces the end of the sync only after all keys are acknowledged, and repeats the announcement if it is lost', () => {
    const b = peer()
    b.requeueChanges('k', 0, 4)
    b.requeueChanges('l', 0, 1)
    b.comparisonFinished()
    expect(b.shouldSendSyncComplete).toBe(false)
    b.ackReceived(b.deltaSent('k', 0, 2, 10, 0), 1)
    b.ackReceived(b.deltaSent('l', 0, 1, 10, 0), 1)
    expect(b.shouldSendSyncComplete).toBe(false)
    b.ackReceived(b.deltaSent('k', 2, 4, 10, 0), 1)

    expect(b.shouldSendSyncComplete).toBe(true)
    const number = b.syncCompleteSent(1)
    expect(b.shouldSendSyncComplete).toBe(false)
    b.requeueOverdue(501)
    expect(b.shouldSendSyncComplete).toBe(true)
    expect(b.ackReceived(number, 1)).toBeUndefined()
    b.ackReceived(b.syncCompleteSent(501), 1)
    expect(b.hasFinishedSync).toBe(true)
  })

  it('announces the end of the sync even if the node refused a key', () => {
    const b = peer()
    b.requeueChanges('k', 0, 4)
    b.comparisonFinished()
    b.refusalReceived(b.deltaSent('k', 0, 4, 10, 0))

    expect(b.shouldSendSyncComplete).toBe(true)
    expect(b.keysBehind).toBe(0)
  })
})

it("Peer resends a key's whole state for an anti-entropy repair, even if an earlier delta is acknowledged meanwhile", () => {
  const b = knownPeer()
  b.queueChanges('k', 3, 5)
  const number = b.deltaSent('k', 3, 5, 10, 0)
  b.requeueChanges('k', 0, 5)

  expect(b.nextChangeToSend('k')).toBe(0)
  b.ackReceived(number, 1)
  expect(b.hasAcknowledged('k', 5)).toBe(false)
  b.ackReceived(b.deltaSent('k', 0, 5, 10, 1), 1)
  expect(b.hasAcknowledged('k', 5)).toBe(true)
})

describe('Peer, when the remote node has sent changes of its own', () => {
  it('does not echo those changes back to the remote node, even while an earlier message is unacknowledged', () => {
    const b = knownPeer()
    b.queueChanges('k', 0, 1)
    const first = b.deltaSent('k', 0, 1, 10, 0)
    b.skipEcho('k', 1, 4)
    b.queueChanges('k', 4, 5)
    expect(b.nextChangeToSend('k')).toBe(4)
    const second = b.deltaSent('k', 4, 5, 10, 0)
    b.ackReceived(second, 1)
    expect(b.hasAcknowledged('k', 1)).toBe(false)
    b.ackReceived(first, 1)

    expect(b.hasAcknowledged('k', 5)).toBe(true)
    expect(b.keysBehind).toBe(0)
  })

  it("still sends a third node's changes to the key if they were merged before the remote node's own changes", () => {
    const b = knownPeer()
    b.queueChanges('k', 0, 1)
    const first = b.deltaSent('k', 0, 1, 10, 0)
    b.skipEcho('k', 3, 4)
    b.ackReceived(first, 1)

    expect([...b.keysToSend]).toEqual(['k'])
    expect(b.nextChangeToSend('k')).toBe(1)
  })

  it('still resends an earlier, unacknowledged local change after a timeout', () => {
    const b = knownPeer()
    b.queueChanges('k', 0, 1)
    b.deltaSent('k', 0, 1, 10, 0)
    b.skipEcho('k', 1, 4)
    b.requeueOverdue(10_000)

    expect([...b.keysToSend]).toEqual(['k'])
    expect(b.nextChangeToSend('k')).toBe(0)
  })
})

describe('Peer.behindSince', () => {
  function timedPeer() {
    const clock = { now: 0 }
    return { clock, b: new Peer(node, { windowBytes: 1_000, resendMs: 500 }, () => clock.now) }
  }

  it.each<[string, (b: Peer) => unknown]>([
    ['the end of the initial sync', (b) => b.ackReceived(b.syncCompleteSent(0), 1)],
    [
      'a refused change',
      (b) => (b.queueChanges('k', 0, 1), b.refusalReceived(b.deltaSent('k', 0, 1, 10, 0))),
    ],
    [
      'a dropped key',
      (b) => (b.queueChanges('k', 0, 1), b.deltaSent('k', 0, 1, 10, 0), b.dropBacklog('k')),
    ],
    [
      'a lost quorum write outside the backlog',
      (b) => (b.deltaSent('k', 0, 1, 10, 0), b.requeueOverdue(500)),
    ],
    [
      'an acknowledged anti-entropy repair',
      (b) => (b.requeueChanges('k', 0, 9), b.ackReceived(b.deltaSent('k', 0, 9, 10, 0), 1)),
    ],
  ])(
    'is Infinity while no change is outstanding, and then becomes the time of the next change (after %s)',
    (_, act) => {
      const { clock, b } = timedPeer()
      act(b)
      expect(b.behindSince).toBe(Infinity)

      clock.now = 60_000
      b.queueChanges('k', 9, 10)
      expect(b.behindSince).toBe(60_000)
    },
  )

  it('stays at the time of an unsent or lost change even while changes to other keys are acknowledged', () => {
    const { clock, b } = timedPeer()
    const acknowledgeOtherKey = () => {
      clock.now += 20_000
      b.queueChanges('other', 0, 1)
      b.ackReceived(b.deltaSent('other', 0, 1, 10, clock.now), clock.now)
    }
    b.queueChanges('k', 0, 1)
    acknowledgeOtherKey()
    expect(b.behindSince).toBe(0)

    b.deltaSent('k', 0, 1, 10, clock.now)
    expect(b.requeueOverdue(clock.now + 500)).toBe(true)
    acknowledgeOtherKey()
    expect(b.behindSince).toBe(0)
  })

  it.each([
    { delay: 'a constant delay', acknowledged: (second: number) => second - 2, ageMs: 2_000 },
    { delay: 'a growing delay', acknowledged: (second: number) => second >> 1, ageMs: 50_000 },
  ])(
    'approximates the time of the oldest unacknowledged change when a key changes every second and acknowledgments have $delay',
    ({ acknowledged, ageMs }) => {
      const { clock, b } = timedPeer()
      for (let second = 1; second <= 100; second++) {
        clock.now = second * 1_000
        b.queueChanges('k', second - 1, second)
        b.ackReceived(
          b.deltaSent('k', b.acknowledgedUpTo('k'), acknowledged(second), 10, clock.now),
          clock.now,
        )
      }

      expect(clock.now - b.behindSince).toBeGreaterThanOrEqual(ageMs - 1_000)
      expect(clock.now - b.behindSince).toBeLessThanOrEqual(2 * ageMs)
    },
  )
})
