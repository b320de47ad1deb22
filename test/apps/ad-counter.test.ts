import { describe, expect, it } from 'vitest'
import { runAdCounter } from '../../apps/ad-counter/src/ad-counter.ts'
import { type AdCounterConfig, defaultConfig } from '../../apps/ad-counter/src/config.ts'
import { adCounterApp } from '../../apps/ad-counter/src/program.ts'
import { isAsPromised } from '../../apps/ad-counter/src/report.ts'
import { roundsOf } from '../../apps/ad-counter/src/round.ts'
import { startField } from '../troupe/edge/field.ts'

async function begin(seed: number, overrides: Partial<AdCounterConfig> = {}) {
  const config = { ...defaultConfig, ...overrides }
  const field = await startField(adCounterApp(roundsOf(config)), seed)
  const { nodes } = field.cluster
  let opened = 0
  const openClient = () => field.client({ syncIntervalMs: 0, nodes: [nodes[opened++ % 3]!.name] })
  const sleep = (ms: number) => new Promise<void>((resolve) => field.after(ms, resolve))
  const running = runAdCounter({ nodes, openClient, sleep }, config)
  return { ...field, report: () => field.run(running) }
}

describe('the ad counter on three nodes', () => {
  it('loses no view and counts none twice, online and offline, and all replicas agree', async () => {
    await using field = await begin(7)

    const report = await field.report()

    expect(isAsPromised(report)).toBe(true)
    const [online, offline] = report.rounds
    expect(online).toMatchObject({ requests: 50, lost: 0, countedTwice: 0, allStopped: true })
    expect(offline).toMatchObject({ requests: 50, lost: 0, countedTwice: 0, allStopped: true })
    expect(offline?.offlineClients).toHaveLength(2)
    expect(report.linkMessages).toBeGreaterThan(0)
  })

  it('shows each ad up to its limit, and only a little more, while everybody is online', async () => {
    await using field = await begin(8, { pauseMs: 100 })

    const { rounds } = await field.report()

    // With 100 ms between requests every view is known everywhere before the next.
    expect(rounds[0]?.ads.map(({ shown }) => shown)).toEqual([5, 5, 5, 5, 5])
    expect(rounds[0]?.nothingToShow).toBe(25)
    // Offline clients hear nothing of the limit: what they show beyond it is counted all the same.
    expect(rounds[1]?.ads[0]?.shownOffline).toBeGreaterThan(0)
    expect(rounds[1]?.ads[0]?.beyondLimit).toBeGreaterThan(0)
  })

  it('loses nothing when the network is cut in between', async () => {
    await using field = await begin(9, { pauseMs: 50, limit: 3 })

    await field.advance(300)
    field.cluster.network.partition(['c'])
    await field.advance(4_000)
    field.cluster.network.heal()
    const report = await field.report()

    expect(isAsPromised(report)).toBe(true)
    // Both sides went on showing: the price of not asking anybody.
    expect(report.rounds[0]?.ads.some(({ beyondLimit }) => beyondLimit > 0)).toBe(true)
    expect(field.cluster.nodes.every(({ cluster }) => !cluster.isShutDown)).toBe(true)
  })

  it('is the same story for the same seed', { tags: 'long' }, async () => {
    const tell = async () => {
      await using field = await begin(3, { pauseMs: 1 })
      return await field.report()
    }

    expect(await tell()).toEqual(await tell())
  })
})
