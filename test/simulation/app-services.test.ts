/** Services with numbered calls and idempotency keys, under socket, node, network and store faults. */
import assert from 'node:assert/strict'
import { type App, defineApp, entity } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import { afterEach, expect, it, vi } from 'vitest'
import { SocketClient } from '../../packages/troupe/src/client/socket-client.ts'
import { ClientSessions } from '../../packages/troupe/src/record/history/client-sessions.ts'
import { ReceiptRows } from '../../packages/troupe/src/record/history/receipt-rows.ts'
import { whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { useFixedSeeds } from '../kits/simulation.ts'
import { Device } from './app-live-sockets.ts'
import { arbiter, RUNS_MUTANTS } from './seeds.ts'

const STORM_MS = 20_000
const till = entity('till', {
  state: [] as number[],
  methods: {
    sell: (self, sale: number, length: number) => String(self.state.push(sale)).padEnd(length),
    sold: (self) => self.state,
  },
})
const app = defineApp({ name: 'services', entities: { till } }) as unknown as App

async function run(simulation: Simulation) {
  const { cluster } = simulation
  const { world } = cluster
  const random = simulation.random('workload')
  const sharding = { shards: 6, passivateAfterMs: 2_000 }
  const backend = await virtualBackend(app, cluster, memoryStore(), { sharding })
  const { machines } = backend
  await whenAllReady(backend)
  const wait = (ms: number) => new Promise<void>((resolve) => world.after(ms, resolve))
  const services = ['a', 'b', 'c'].map((idPrefix) => {
    const device = new Device({
      world,
      machines,
      random: simulation.random(idPrefix),
      isUser: false,
      idPrefix,
      count() {},
    })
    const urls = machines.map(({ name }) => name)
    return {
      device,
      client: new SocketClient(urls, device.platform, { isUser: false, token: 'token' }),
    }
  })
  // Odd sales have a key, are repeated, and have results that overflow into rows. The tills passivate between bursts.
  const sales = Array.from({ length: 300 }, (_, i) => ({
    sale: i % 2 === 0 ? i : 2 * random.below(70) + 1,
    atMs: 8_000 * random.below(3) + random.below(3_000),
    service: random.below(3),
    fault: (['Break', 'Late', 'StallDown'] as const)[random.below(30)],
    timeout: random.below(10) === 0 ? 300 : 30_000,
  }))
  const replies: [sale: number, place: number][] = []
  const kinds = ['Partition', 'BreakLinks', 'Crash', 'Pause'] as const
  await cluster.run(
    Promise.all([
      injectFaults(simulation, backend, { duration: STORM_MS, kinds }, 1),
      ...simulation
        .workload('sales', sales)
        .map(async ({ sale, atMs, service, fault, timeout }) => {
          await wait(atMs)
          const { client, device } = services[service]!
          const idempotencyKey = sale % 2 === 1 ? `${sale}` : undefined
          const call = {
            type: 'till',
            id: 't',
            method: 'sell',
            args: [sale, idempotencyKey ? 20_000 : 1],
          }
          const reply = client.call({ ...call, options: { timeout, idempotencyKey } })
          if (fault) device.inject(fault, 1_500)
          await reply.then(
            (place) => replies.push([sale, Number(place)]),
            ({ code }) => assert.match(code, /^(CALL_TIMED_OUT|OVERLOADED)$/),
          )
        }),
    ]),
  )
  await whenAllReady(backend)
  const read = services[0]!.client.call({ type: 'till', id: 't', method: 'sold', args: [] })
  const sold = (await cluster.run(read)) as number[]
  assert.equal(new Set(sold).size, sold.length, 'a call was applied twice')
  for (const [sale, place] of replies) assert.equal(sold[place - 1], sale, 'a reply is wrong')
}

const simulate = (options: PlayOptions) =>
  checkSimulation(
    'app-services',
    { ...clusterOptions({}), arbiter, virtualTimeMax: '1h', ...options },
    run,
  )

afterEach(() => void vi.restoreAllMocks())

it("a service client's call is applied at most once under faults, and every retry gets the same result", async () => {
  await simulate({ seeds: 4 })
})

if (RUNS_MUTANTS)
  it("the service simulation detects a call applied twice if the lookup of a client session's earlier calls finds nothing", async () => {
    vi.spyOn(ClientSessions.prototype, 'find').mockReturnValue(undefined)
    useFixedSeeds()
    await expect(simulate({ seeds: 20, shrinkRunsMax: 0 })).rejects.toThrow('applied twice')
  })

if (RUNS_MUTANTS)
  it('the service simulation detects a call applied twice if the scan for stored idempotency receipts finds none', async () => {
    const scanned = Reflect.get(ReceiptRows.prototype, 'scanned')
    vi.spyOn(ReceiptRows.prototype, 'scanned').mockImplementation(function (this: ReceiptRows) {
      scanned.call(this, [], true)
    })
    useFixedSeeds()
    await expect(simulate({ seeds: 20, shrinkRunsMax: 0 })).rejects.toThrow('applied twice')
  })
