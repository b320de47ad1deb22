import { TestCluster, type MessageTools } from '@troupe/testkit/cluster'
import { checkSimulation } from '@troupe/testkit/simulator'
import { defineApp, entity } from 'troupe'
import { exploreApp, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Kit = MessageTools & { readonly clock: { advance(ms: number): Promise<void> } }
type Scenario = (kit: Kit, run: number) => Promise<void>

const till = entity('till', { state: {}, methods: { open: () => {} } })
const app = defineApp({ name: 'shop', entities: { till } })
const seeds = { nodes: 1, seeds: 2 }

const SINGLE: Record<string, (scenario: Scenario) => Promise<unknown>> = {
  async TestCluster(scenario) {
    const cluster = await TestCluster.start({ nodes: 1 })
    await scenario(cluster, 1)
    cluster.stop()
  },
  async testApp(scenario) {
    const t = await testApp(app, { nodes: 1 })
    await scenario(t, 1)
    await t.stop()
  },
}
const SEARCHES: typeof SINGLE = {
  checkSimulation: (scenario) => checkSimulation('shop', seeds, (t) => scenario(t, t.seed)),
  simulateApp: (scenario) => simulateApp(app, seeds, (t) => scenario(t, t.seed)),
  exploreApp(scenario) {
    let run = 0
    return exploreApp(app, { nodes: 1, faults: ['crash'] }, async (t) => {
      await scenario(t, ++run)
      await t.client.till('1').open()
    })
  },
}

async function send(kit: Kit, type: string): Promise<void> {
  kit.createProbe().ref.tell({ type })
  await kit.clock.advance(1)
}

describe.each(Object.entries({ ...SINGLE, ...SEARCHES }))('intercept under %s', (_, test) => {
  it('fails the test, and names its filter and line, if it matches nothing', async () => {
    const result = test((kit) => {
      for (const type of ['Charge', 'Pay']) void kit.intercept({ type })
      return send(kit, 'Charge')
    })
    await expect(result).rejects.toThrow(
      /no message matched intercept\(\{ type: 'Pay' \}\).*\n.*unmatched-intercepts.test.ts/,
    )
  })

  it('fails the test if it ends while a callback still waits for a match', async () => {
    const result = test((kit) => {
      kit.intercept({ type: 'Pay' }).then(
        (held) => held.drop(),
        () => {},
      )
      return send(kit, 'Charge')
    })
    await expect(result).rejects.toThrow("no message matched intercept({ type: 'Pay' })")
  })

  it('passes if only one of several calls with the same filter matches', async () => {
    const result = test((kit) => {
      void kit.intercept({ type: 'Charge' })
      void kit.intercept({ type: 'Charge' })
      return send(kit, 'Charge')
    })
    await expect(result.then(() => 'passes')).resolves.toBe('passes')
  })
})

it.each(Object.entries(SEARCHES))(
  'intercept under %s passes if it matches in one run, also with a filter that differs by run',
  async (_, test) => {
    const result = test((kit, run) => {
      void kit.intercept({ type: `Refund${run}` })
      return send(kit, 'Refund2')
    })
    await expect(result.then(() => 'passes')).resolves.toBe('passes')
  },
)
