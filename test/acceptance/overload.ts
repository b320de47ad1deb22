import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { closedLoop, type Generator, overload, startNodes } from '../bench/overload/load.ts'
import { simulateOverload } from '../simulation/app-overload.ts'
import { type AcceptanceTest, grouped, played } from './acceptance-test.ts'

const GENERATORS: readonly Generator[] = ['http', 'websocket', 'lean']
const SOAK_MINUTES = 30
const PAGES = 3_000

export const overloadTests: readonly AcceptanceTest[] = [
  played({
    name: 'app-overload',
    proves:
      'With a tiny budget, bursts and faults, no call, send or reminder is lost or doubled, and no refused call is applied.',
    minutes: 3,
    parts: 300,
    async play(seed) {
      process.env['TROUPE_SEED'] = `${seed}`
      try {
        return { seeds: 1, ...(await simulateOverload({ shrinkRunsMax: 0 })) }
      } finally {
        delete process.env['TROUPE_SEED']
      }
    },
    figure: (counts) =>
      Object.entries(counts)
        .map(([name, count]) => `${name} ${grouped(count)}`)
        .join(', '),
  }),
  played({
    name: 'overload',
    proves:
      'One or two nodes on PostgreSQL go on answering at three times their capacity, stay members, and apply no refused call.',
    minutes: 3,
    parts: GENERATORS.length,
    atOnce: 1,
    async play(part) {
      const generator = GENERATORS[part - 1] as Generator
      // On two cores, `connect` over HTTP cannot offer this load beside two nodes: its own event loop stalls for seconds.
      const nodes = await startNodes(generator === 'http' ? 1 : 2)
      try {
        const run = await overload(nodes, { generator, factor: 3, seconds: 30, entities: 100 })
        return { shares: [run.answered], recoveries: [run.recoverySeconds] }
      } finally {
        await nodes.stop()
      }
    },
    figure({ shares, recoveries }) {
      const text = `${shares.map((share) => share.toFixed(2)).join(', ')} of the capacity was answered in time; normal latency after at most ${Math.max(...recoveries).toFixed(1)} s`
      assert.ok(Math.min(...shares) >= 0.4 && Math.max(...recoveries) <= 5, text)
      return text
    },
  }),
  played({
    name: 'overload-soak',
    proves:
      'Two nodes with heaps of 256 MB survive 30 minutes of bursts, unknown ids and more state than fits, and lose nothing.',
    minutes: SOAK_MINUTES + 1,
    parts: 1,
    async play() {
      const nodes = await startNodes(2, 256)
      const clients = nodes.clients('websocket')
      const page = (n: number, id: string, options = {}) => clients[n % 2]!.page(id, options)
      const rssMb: number[] = []
      let calls = 0
      try {
        for (const end = Date.now() + SOAK_MINUTES * 60_000; Date.now() < end;) {
          const round = rssMb.length + 1
          const generator = GENERATORS[round % GENERATORS.length] as Generator
          calls += (await overload(nodes, { generator, factor: 3, seconds: 10, entities: 1_000 }))
            .confirmed
          calls += await closedLoop(
            100,
            (n) => n < PAGES,
            async (n) => {
              const writes = await page(n, `p${n}`, { idempotencyKey: randomUUID() }).fill(100_000)
              assert.equal(writes, round, `writes of p${n}`)
            },
          )
          calls += await closedLoop(
            200,
            (n) => n < 30_000,
            (n) => page(n, `unknown-${round}-${n}`).length(),
          )
          await sleep(30_000)
          rssMb.push((await nodes.metric('process_resident_memory_bytes')) / 1e6)
        }
        return { calls, rssMb }
      } finally {
        await nodes.stop()
      }
    },
    figure({ calls, rssMb }) {
      const half = rssMb.length >> 1
      const [first, second] = [Math.max(...rssMb.slice(0, half)), Math.max(...rssMb.slice(half))]
      const text = `${grouped(calls)} calls in ${rssMb.length} rounds; the larger node took at most ${Math.round(first)} MB in the first half, and ${Math.round(second)} MB in the second`
      assert.ok(second < 1.2 * first, text)
      return text
    },
  }),
]
