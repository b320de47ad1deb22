/** Bursts of calls on nodes whose budget holds a few entities and a few calls, under node, network and store faults. */
import assert from 'node:assert/strict'
import { type App, defineApp, entity, type Self } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import type { EntityCall } from '../../packages/troupe/src/client/handles.ts'
import { SocketClient } from '../../packages/troupe/src/client/socket-client.ts'
import { whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { Device } from './app-live-sockets.ts'
import { arbiter } from './seeds.ts'

const STORM_MS = 25_000
const TILLS = Array.from({ length: 12 }, (_, i) => `${i}`)
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const sorted = (ids: readonly number[]) => ids.toSorted((a, b) => a - b)

const slowly = {
  '~standard': {
    version: 1,
    vendor: 'simulation',
    validate: (value: unknown) => sleep(20).then(() => ({ value: value as number })),
  },
} as const

const ledger = entity('ledger', {
  state: [] as number[],
  methods: { book: (self, sale: number) => void self.state.push(sale) },
})

async function sell(self: Self<{ sold: number[]; closed: number[] }>, sale: number) {
  await sleep(150)
  self.state.sold.push(sale)
  self.send(ledger, `${sale % 3}`).book(sale)
  if (sale % 4 === 0) self.remind('close', sale * 10, { key: `${sale}` })
}

const till = entity('till', {
  shedsNestedCalls: true,
  state: { sold: [] as number[], closed: [] as number[] },
  schemas: { buy: [slowly] },
  methods: { sell, buy: sell },
  reminders: { close: (self, key) => self.state.closed.push(Number(key)) },
  access: { buy: () => true },
})

/** Sells through a nested call. Every other clerk first changes a ledger, so its call must not be refused. */
const clerk = entity('clerk', {
  state: 0,
  methods: {
    async sell(self, sale: number, id: string) {
      if (sale % 2 === 0) await self.call(ledger, 'paid').book(sale)
      await self.call(till, id).sell(sale)
    },
  },
})

const app = defineApp({
  name: 'overload',
  entities: { till, ledger, clerk },
  authenticate: ({ token }) => ({ id: token }),
  settings: { memoryBytesMax: 12_000, waitingBytesMax: 250_000 },
})

/** Returns how often each outcome and each kind of shedding was reached. */
export async function simulateOverload(options: PlayOptions): Promise<Record<string, number>> {
  const reached: Record<string, number> = {}
  const count = (name: string, times = 1) => void (reached[name] = (reached[name] ?? 0) + times)
  const world = { ...clusterOptions({}), arbiter, virtualTimeMax: '1h' as const, ...options }
  await checkSimulation('app-overload', world, (simulation) => run(simulation, count))
  return reached
}

async function run(simulation: Simulation, count: (name: string, times?: number) => void) {
  const { cluster } = simulation
  const { world } = cluster
  const random = simulation.random('workload')
  const backend = await virtualBackend(app as unknown as App, cluster, memoryStore(), {
    sharding: { shards: 6 },
  })
  const { machines } = backend
  await whenAllReady(backend)
  const wait = (ms: number) => new Promise<void>((resolve) => world.after(ms, resolve))
  const devices = ['service', 'ann', 'bob'].map((name) => {
    const isUser = name !== 'service'
    const device = new Device({
      world,
      machines,
      random: simulation.random(name),
      isUser,
      idPrefix: name,
      count: () => {},
    })
    const urls = machines.map((machine) => machine.name)
    return {
      device,
      client: new SocketClient(urls, device.platform, { isUser, token: () => name }),
    }
  })
  /** Three clients on sockets, and code on each of the three nodes. */
  const callFrom = (from: number, call: EntityCall): Promise<unknown> => {
    const machine = machines[from - 3]
    if (machine === undefined) return devices[from]!.client.call(call)
    if (machine.node === undefined) return Promise.reject({ code: 'NODE_STOPPED' })
    return machine.whileRunning(machine.node.call(call))
  }
  const bursts = Array.from({ length: 3 }, () => random.below(STORM_MS - 6_000))
  const sales = Array.from({ length: 400 }, (_, sale) => ({
    sale,
    atMs: sale % 5 === 0 ? random.below(STORM_MS) : bursts[sale % 3]! + random.below(6_000),
    id: TILLS[random.below(sale % 5 < 2 ? TILLS.length : 1)]!,
    from: random.below(6),
    timeout: [800, 2_000, 2_000, 20_000][random.below(4)]!,
  }))
  const outcomes = new Map<number, string>()
  const kinds = ['Partition', 'Slow', 'BreakLinks', 'Crash', 'Pause'] as const
  await cluster.run(
    Promise.all([
      simulation.seed % 3 !== 0 &&
        injectFaults(simulation, backend, { duration: STORM_MS, kinds }, 1),
      ...simulation.workload('breaks', bursts).map(async (atMs, i) => {
        await wait(atMs + 4_000)
        devices[i]!.device.inject(i === 0 ? 'Late' : 'Break', 1_500)
      }),
      ...simulation.workload('sales', sales).map(async ({ sale, atMs, id, from, timeout }) => {
        await wait(atMs)
        const method = from === 1 || from === 2 ? 'buy' : 'sell'
        const outcome = await callFrom(from, {
          ...(method === 'sell' && sale % 7 < 2
            ? { type: 'clerk', id: `${sale}`, args: [sale, id] }
            : { type: 'till', id, args: [sale] }),
          method,
          options: { timeout },
        }).then(
          () => 'confirmed',
          ({ code }) => code as string,
        )
        assert.match(
          outcome,
          /^(confirmed|OVERLOADED|CALL_TIMED_OUT|CALL_EXPIRED|NODE_STOPPED|NODE_IS_DOWN|TOO_MANY_REQUESTS)$/,
        )
        assert.ok(
          from < 3 || outcome !== 'OVERLOADED',
          'a call that was made on a node was refused',
        )
        outcomes.set(sale, outcome)
        count(outcome)
      }),
    ]),
  )
  await backend.skip(6 * 60_000)

  const nodes = machines.map(({ node }) => node!)
  for (const { budget } of nodes) {
    assert.deepEqual(
      budget.waiting,
      { calls: 0, firsts: 0, bytes: 0 },
      'an idle node counts waiting calls',
    )
    for (const [reason, times] of Object.entries(budget.shed)) count(`shed: ${reason}`, times)
    assert.equal(budget.deliveries.bytes, 0, 'an idle node counts sends in flight')
    count('postponed sends', budget.deliveries.postponed)
    count('evictions', budget.memory.evictions)
  }
  const statesOf = async <State>(type: string, ids: string[]) =>
    (await cluster.run(Promise.all(ids.map((id) => nodes[0]!.inspect(type, id))))).map(
      ({ state }) => state as State,
    )
  const tills = await statesOf<{ sold: number[]; closed: number[] }>('till', TILLS)
  const sold = sorted(tills.flatMap((each) => each.sold))
  assert.equal(new Set(sold).size, sold.length, 'a call was applied twice')
  for (const [sale, outcome] of outcomes) {
    if (/^(confirmed|OVERLOADED|TOO_MANY_REQUESTS)$/.test(outcome))
      assert.equal(sold.includes(sale), outcome === 'confirmed', `sale ${sale} was ${outcome}`)
  }
  const [paid = []] = await statesOf<number[]>('ledger', ['paid'])
  assert.equal(new Set(paid).size, paid.length, 'a nested call was applied twice')
  for (const sale of paid)
    assert.notEqual(outcomes.get(sale), 'OVERLOADED', `sale ${sale} was paid and refused`)
  const booked = await statesOf<number[]>('ledger', ['0', '1', '2'])
  assert.deepEqual(sorted(booked.flat()), sold, 'a send was lost or repeated')
  assert.deepEqual(
    sorted(tills.flatMap(({ closed }) => closed)),
    sold.filter((sale) => sale % 4 === 0),
    'a reminder was lost or repeated',
  )
}
