import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type AppNode, defineApp, entity, start, UserError } from 'troupe'
import { quantile } from '../acceptance/acceptance-test.ts'
import { logger } from './accounts.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { ratioAtLeast, ratioAtMost, valueAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { type Kind, newStore, storeKinds } from './stores.ts'

/** What the calls and stored work of `entity()` cost, on one node with default settings. */
export const suite: Suite = ({ quick, against }) => {
  const ms = quick ? 20 : 800
  return storeKinds().flatMap((kind) => [
    writes(`many-writes-${kind}`, kind, { entities: 1_000, ms }, against),
    writes(`hot-writes-${kind}`, kind, { entities: 1, ms }, against),
    writes(`hot-keyed-writes-${kind}`, kind, { entities: 1, ms, isKeyed: true }, against),
    sends(`one-send-a-call-${kind}`, kind, quick ? 500 : 30_000, 1),
    sends(`100-sends-a-call-${kind}`, kind, quick ? 500 : 10_000, 100),
    immediateReminder(kind, quick ? 5 : 200),
    backlog(kind, quick ? 200 : 10_000, quick ? 5 : 200),
  ])
}

/** Each checkout runs in a process of its own, on a store of its own. */
function writes(name: string, kind: Kind, round: object, against: string | undefined): BenchCase {
  const startWriter = async (checkout: string) => {
    const { store, remove } = await newStore(kind)
    const script = new URL('entity-writer.mjs', import.meta.url)
    const child = fork(script, [checkout, store], { execArgv: [] })
    const exit = once(child, 'exit')
    const reply = async () => {
      const [message] = await Promise.race([once(child, 'message'), exit])
      if (child.exitCode !== null) throw new Error(`the node of ${checkout} has ended`)
      return message
    }
    await reply()
    return {
      async run() {
        child.send(round)
        const { rate, total, stored } = await reply()
        verify('stored calls', stored, total)
        return rate as number
      },
      async stop() {
        child.disconnect()
        await exit
        await remove()
      },
    }
  }
  const writers: Awaited<ReturnType<typeof startWriter>>[] = []
  return {
    name,
    unit: 'writes/s',
    async open() {
      writers.push(await startWriter(fileURLToPath(new URL('../..', import.meta.url))))
      if (against !== undefined) writers.push(await startWriter(against))
    },
    ours: () => writers[0]!.run(),
    ...(against !== undefined && {
      rawName: 'the other checkout',
      raw: () => writers[1]!.run(),
      goals: 'isKeyed' in round ? [] : [ratioAtLeast(0.9)],
    }),
    close: async () => void (await Promise.all(writers.map((writer) => writer.stop()))),
  }
}

let onRing = (): void => {}
const counter = entity('counter', {
  state: 0,
  methods: {
    add: (self) => ++self.state,
    count: (self) => self.state,
    refuse() {
      throw new UserError('DOWN')
    },
    forward(self, to: string, count: number): void {
      self.state++
      for (let i = 0; i < count; i++) self.send(counter, to).add()
    },
    ringNow: (self) => self.remind('ring', 0),
    addWork(self, key: string): void {
      self.remind('ring', '1d', { key })
      self.send(counter, 'down').refuse()
    },
  },
  reminders: { ring: () => onRing() },
})
const app = defineApp({ name: 'counters', entities: { counter } })
type Client = AppNode<typeof app.entities>['client']

/** `open` and `close` of a case that runs on one node. */
function onNode(kind: Kind, use: (client: Client) => unknown) {
  let close: () => Promise<unknown>
  return {
    async open() {
      const { store, remove } = await newStore(kind)
      const node = await start(app, { store, logger })
      close = () => node.stop().then(remove)
      await use(node.client)
    },
    close: async () => void (await close()),
  }
}

async function inFlight(count: number, call: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0
  await Promise.all(
    Array.from({ length: 256 }, async () => {
      while (next < count) await call(next++)
    }),
  )
}

/** Sends to one target. The time includes the calls that make them. */
function sends(name: string, kind: Kind, count: number, perCall: number): BenchCase {
  let client: Client
  const rate = async (id: string, calls: number, call: () => Promise<unknown>) => {
    const before = await client.counter(id).count()
    const startedAt = performance.now()
    await inFlight(calls, call)
    const isPending = async () => (await client.counter(id).count()) < before + count
    while ((await isPending()) && performance.now() - startedAt < 60_000) await sleep(1)
    const ms = performance.now() - startedAt
    verify('applied', await client.counter(id).count(), before + count)
    return (count * 1_000) / ms
  }
  return {
    name,
    unit: 'sends/s',
    ...onNode(kind, (each) => (client = each)),
    ours: () =>
      rate('target', count / perCall, () => client.counter('sender').forward('target', perCall)),
    rawName: 'calls to one entity',
    raw: () => rate('hot', count, () => client.counter('hot').add()),
    goals: [ratioAtLeast(0.5)],
  }
}

/** The p99 from the start of the call, so it includes the commit. */
function immediateReminder(kind: Kind, count: number): BenchCase {
  let client: Client
  return {
    name: `immediate-reminder-${kind}`,
    unit: 'ms',
    ...onNode(kind, (each) => (client = each)),
    async ours() {
      const delays: number[] = []
      for (let i = 0; i < count; i++) {
        const startedAt = performance.now()
        const rung = new Promise<number>((resolve) => (onRing = () => resolve(performance.now())))
        await client.counter(`${i}`).ringNow()
        delays.push((await rung) - startedAt)
      }
      return { value: quantile(delays, 0.99), also: { p50: quantile(delays, 0.5) } }
    },
    goals: [valueAtMost(10)],
  }
}

/** One call at a time, alternately with and without an idempotency key. */
function backlog(kind: Kind, size: number, count: number): BenchCase {
  let client: Client
  let round = 0
  const cost = async (id: string) => {
    const before = await client.counter(id).count()
    const startedAt = performance.now()
    for (let i = 0; i < count; i++)
      await client.counter(id, i % 2 === 0 ? {} : { idempotencyKey: `${round}.${i}` }).add()
    const ms = performance.now() - startedAt
    verify('calls', await client.counter(id).count(), before + count)
    round++
    return (ms * 1e3) / count
  }
  return {
    name: `call-beside-backlog-${kind}`,
    unit: 'us/call',
    ...onNode(kind, (each) => {
      client = each
      return inFlight(size, (i) =>
        client.counter('full', { idempotencyKey: `work ${i}` }).addWork(`${i}`),
      )
    }),
    ours: () => cost('full'),
    rawName: 'an empty entity',
    raw: () => cost(`empty ${round}`),
    goals: [ratioAtMost(2)],
  }
}
