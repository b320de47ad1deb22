import { describe, expect, it } from 'vitest'
import { Joining } from './joining.ts'

const SEEDS = ['a:1', 'b:1', 'c:1']
const PATIENCE_MS = 10_000
const node = (address: string) => ({ address, uid: `uid of ${address}` })
const starts = [{ type: 'StartCluster', silent: [] }]
const startsWithoutC = [{ type: 'StartCluster', silent: ['c:1'] }]

describe('Joining on the first seed node', () => {
  const first = (seeds = SEEDS) => new Joining('a:1', seeds, PATIENCE_MS)

  it('starts a cluster immediately if there is no other seed', () => {
    expect(first(['a:1']).start()).toEqual(starts)
  })

  it('first asks the other seeds for an existing cluster', () => {
    expect(first().start()).toEqual([{ type: 'AskSeeds', addresses: ['b:1', 'c:1'] }])
  })

  it('starts a cluster as soon as all other seeds reply that they are not in a cluster', () => {
    const joining = first()
    joining.start()

    expect(joining.onInitJoinNack(node('b:1'), 10)).toEqual([])
    expect(joining.onInitJoinNack(node('c:1'), 20)).toEqual(starts)
  })

  it('does not start a cluster while no other seed replies', () => {
    const joining = first()
    joining.start()

    for (let now = 1_000; now <= 100 * PATIENCE_MS; now += 1_000) {
      expect(joining.tick(now)).toMatchObject([{ type: 'AskSeeds' }])
    }
  })

  it('starts a cluster although one seed is silent, once a majority of seeds has reported no cluster for silentSeedWaitMs', () => {
    const joining = first()
    joining.start()
    joining.tick(30_000)
    for (let now = 31_000; now < 31_000 + PATIENCE_MS; now += 1_000) {
      joining.onInitJoinNack(node('b:1'), now)
      expect(joining.tick(now)).toMatchObject([{ type: 'AskSeeds' }])
    }

    expect(joining.tick(31_000 + PATIENCE_MS)).toEqual(startsWithoutC)
  })

  it('does not count a seed\'s outdated "no cluster" reply toward starting a cluster', () => {
    const joining = first()
    joining.start()
    joining.onInitJoinNack(node('b:1'), 1_000)

    expect(joining.onInitJoinNack(node('c:1'), 6_000)).toEqual([])
    expect(joining.tick(6_001 + PATIENCE_MS)).toMatchObject([{ type: 'AskSeeds' }])
  })

  it("lists a seed as silent in its StartCluster effect if that seed's last reply is outdated", () => {
    const joining = first()
    joining.start()
    joining.onInitJoinNack(node('c:1'), 1_000)
    joining.onInitJoinNack(node('b:1'), 6_500)
    joining.onInitJoinNack(node('b:1'), 1_000 + PATIENCE_MS)

    expect(joining.tick(1_000 + PATIENCE_MS)).toEqual(startsWithoutC)
  })

  it('does not start a cluster if the only other seed is silent', () => {
    const joining = first(['a:1', 'b:1'])
    joining.start()

    expect(joining.tick(PATIENCE_MS)).toMatchObject([{ type: 'AskSeeds' }])
  })

  it('does not start a cluster within silentSeedWaitMs of one seed reporting a cluster, even if a majority reports no cluster', () => {
    const joining = first()
    joining.start()
    joining.onInitJoinAck(node('c:1'), 5_000)
    for (let now = 5_000; now < 5_000 + PATIENCE_MS; now += 1_000) {
      joining.onInitJoinNack(node('b:1'), now)

      expect(joining.tick(now)).not.toMatchObject([{ type: 'StartCluster' }])
    }

    joining.onInitJoinNack(node('b:1'), 5_000 + PATIENCE_MS)
    expect(joining.tick(5_000 + PATIENCE_MS)).toEqual(startsWithoutC)
  })

  it('starts a cluster once a seed that had reported an existing cluster replies that it is in no cluster', () => {
    const joining = first()
    joining.start()
    joining.onInitJoinAck(node('c:1'), 10)
    joining.onInitJoinNack(node('b:1'), 20)
    joining.tick(2_000)

    expect(joining.onInitJoinNack(node('c:1'), 2_010)).toEqual(starts)
  })

  it("discards the seeds' earlier replies when it starts joining again after it had received a Welcome", () => {
    const joining = first()
    joining.start()
    joining.onInitJoinNack(node('b:1'), 10)
    joining.onInitJoinAck(node('c:1'), 20)
    joining.onWelcome()
    joining.restart()

    expect(joining.onInitJoinNack(node('c:1'), 30)).toEqual([])
  })
})

describe('Joining on a node other than the first seed', () => {
  it('does not start a cluster, even if no other seed is in a cluster', () => {
    const joining = new Joining('b:1', SEEDS, PATIENCE_MS)
    joining.start()

    expect(joining.onInitJoinNack(node('a:1'), 10)).toEqual([])
    expect(joining.onInitJoinNack(node('c:1'), 20)).toEqual([])
    expect(joining.tick(PATIENCE_MS)).toMatchObject([{ type: 'AskSeeds' }])
  })

  it('sends Join only to the first seed that reports a cluster', () => {
    const joining = new Joining('b:1', SEEDS, PATIENCE_MS)
    joining.start()

    expect(joining.onInitJoinAck(node('c:1'), 10)).toEqual([{ type: 'Join', to: node('c:1') }])
    expect(joining.onInitJoinAck(node('a:1'), 20)).toEqual([])
  })

  it('retries Join, and asks all seeds again if no Welcome arrives', () => {
    const joining = new Joining('b:1', SEEDS, PATIENCE_MS)
    joining.start()
    joining.onInitJoinAck(node('c:1'), 10)

    expect(joining.tick(500)).toEqual([{ type: 'Join', to: node('c:1') }])
    expect(joining.tick(1_510)).toMatchObject([{ type: 'AskSeeds' }])
    expect(joining.onInitJoinAck(node('a:1'), 1_510)).toEqual([{ type: 'Join', to: node('a:1') }])
  })

  it('stops sending requests after a Welcome', () => {
    const joining = new Joining('b:1', SEEDS, PATIENCE_MS)
    joining.start()
    joining.onInitJoinAck(node('c:1'), 10)
    joining.onWelcome()

    expect(joining.isDone).toBe(true)
    expect(joining.tick(60_000)).toEqual([])
  })
})
