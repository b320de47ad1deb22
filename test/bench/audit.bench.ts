import { setTimeout as sleep } from 'node:timers/promises'
import { type AppNode, defineApp, entity, start } from 'troupe'
import type { Definition } from '../../packages/troupe/src/api/entity.ts'
import { entriesOf, storedName, toWrite } from '../../packages/troupe/src/record/index-entries.ts'
import { tagsOf } from '../../packages/troupe/src/record/tags.ts'
import { audited, countLarge, orderAbove } from '../troupe/app/audited-orders.ts'
import { logger } from './accounts.ts'
import type { BenchCase, Figure, Suite } from './harness/bench-case.ts'
import { valueAtLeast } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { entityItem, importItems, newStore, storeKinds } from './stores.ts'

/** The audit after a release has changed a helper, on one node with default settings. */
export const suite: Suite = ({ quick }) => {
  const entities = Number(process.env['BENCH_ENTITIES'] ?? (quick ? 5_000 : 1_000_000))
  return storeKinds().includes('postgres') ? [audit(entities, quick ? 200 : 5_000)] : []
}

const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
const appAbove = (limit: number) =>
  defineApp({ name: 'shop', entities: { order: orderAbove(limit), counter } })
type Shop = AppNode<ReturnType<typeof appAbove>['entities']>

const CALLERS = 64
const WINDOWS = 5

/**
 * The release changes the entry and the tag of one order in a thousand. A first process audits under load, and stops. A
 * second one resumes and completes the audit without load, and then takes the same load without an audit.
 */
function audit(entities: number, windowMs: number): BenchCase {
  const step = Math.ceil(entities / 1_000)
  const [before, after] = [entities - step, entities - 2 * step]
  let place: Awaited<ReturnType<typeof newStore>>

  async function run(): Promise<Figure> {
    const begin = () => start(appAbove(after), { store: place.store, logger })
    let node = await begin()
    try {
      const checked = () => audited([node], 'checked_total')
      await until(() => checked() > 0)
      const during = await callsPerSecond(node, windowMs)
      verify('an audit that is still pending', audited([node], 'pending'), 1)
      const [checkedFirst, renewedFirst] = [checked(), audited([node], 'renewed_total')]
      await node.stop()

      node = await begin()
      await until(() => checked() > 0)
      const [startedAt, cpu] = [performance.now(), process.cpuUsage()]
      await until(() => audited([node], 'pending') === 0)
      const seconds = (performance.now() - startedAt) / 1e3
      const { user, system } = process.cpuUsage(cpu)
      verify('checked orders', checked(), entities)
      verify(
        'found and listed orders',
        String(await countLarge(node.client)),
        `${2 * step},${2 * step}`,
      )
      const without = await callsPerSecond(node, windowMs)
      const also = {
        'calls/s with': during,
        'calls/s without': without,
        'seconds of an audit': seconds,
        'CPU us/entity': (user + system) / entities,
        'checked under load': checkedFirst,
        renewed: renewedFirst + audited([node], 'renewed_total'),
      }
      return { value: during / without, also }
    } finally {
      await node.stop()
    }
  }

  return {
    name: 'audit-postgres',
    unit: 'share of calls/s',
    rounds: { rounds: 1, warmUps: 0 },
    async open() {
      place = await newStore('postgres')
      await importItems(place.store, orders(entities, before))
    },
    ours: run,
    goals: [valueAtLeast(0.9)],
    close: () => place.remove(),
  }
}

/** Returns the median of several windows of writes, after one to warm up. */
async function callsPerSecond({ client }: Shop, windowMs: number): Promise<number> {
  const totals = await Promise.all(
    Array.from({ length: CALLERS }, (_, i) => client.counter(`c${i}`).add()),
  )
  const rates: number[] = []
  for (let window = 0; window <= WINDOWS; window++) {
    const startedAt = performance.now()
    let calls = 0
    const call = async (_: number, i: number) => {
      for (; performance.now() < startedAt + windowMs; calls++)
        verify('total', await client.counter(`c${i}`).add(), ++totals[i]!)
    }
    await Promise.all(totals.map(call))
    if (window > 0) rates.push((1e3 * calls) / (performance.now() - startedAt))
  }
  return rates.sort((a, b) => a - b)[WINDOWS >> 1]!
}

async function until(holds: () => boolean): Promise<void> {
  for (const endsAt = performance.now() + 1_800_000; !holds(); await sleep(20))
    if (performance.now() > endsAt) throw new Error(`not true after 30 minutes: ${String(holds)}`)
}

function* orders(entities: number, limit: number) {
  const definition = orderAbove(limit) as Definition
  for (let cents = 1; cents <= entities; cents++) {
    const state = JSON.stringify({ cents })
    const tags = [...tagsOf(definition, { cents })]
    const indexes = toWrite(entriesOf(definition, state))
    yield { ...entityItem('order', `o${cents}`, state), tags, indexes }
  }
  yield { kind: 'index' as const, name: storedName(definition, 'large') }
}
