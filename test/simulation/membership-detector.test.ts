import { describe, expect, it } from 'vitest'
import { Heartbeats } from '../../packages/cluster/src/failure-detection/heartbeats.ts'
import { falseSuspicions } from './membership-detector.ts'
import { Crowd } from './membership-crowd.ts'

describe('the heartbeat failure detector', () => {
  it('marks no node unreachable with 20% packet loss and process pauses below two seconds', () => {
    expect(falseSuspicions(1, 0.25)).toBe(0)
  })

  it("marks no peer unreachable when the monitoring node's own timer ticks come twenty times too slowly", () => {
    const nodes = ['a', 'b'].map((name) => ({ address: `${name}:1`, uid: name }))
    const [self] = nodes
    if (self === undefined) throw new Error('two nodes')
    const settings = {
      phiThreshold: 8,
      acceptablePauseMs: 4_000,
      heartbeatIntervalMs: 1_000,
      monitoredBy: 9,
    }
    const heartbeats = new Heartbeats(self, settings)
    heartbeats.onMembersChanged(nodes, new Set(), 0)

    // Twenty times slower than it should be: each tick comes after 20 s, before the answers.
    for (let now = 0; now < 600_000; now += 20_000) {
      heartbeats.tick(now)
      expect(heartbeats.takeReachabilityChanges(now)).toEqual([])
      for (const node of nodes) heartbeats.onHeartbeatReply(node, now + 1)
    }
  })
})

describe('a cluster of 60 nodes', () => {
  // `npm run acceptance -- scale` plays a thousand, with their links.
  const count = 60

  it('forms within three minutes, and removes six simultaneously crashed nodes within one minute', () => {
    const crowd = new Crowd({ seed: 1, isDowning: true, isCoded: true })
    crowd.start(count)
    expect(crowd.until(() => crowd.isConverged(), 180_000)).toBeLessThan(180_000)

    crowd.advance(10_000)
    for (let i = 5; i < count; i += 10) crowd.nodes[i]?.kill()

    expect(crowd.until(() => crowd.isConverged(), 60_000)).toBeLessThan(60_000)
    expect(crowd.alive).toHaveLength(count - Math.ceil((count - 5) / 10))
  })
})
