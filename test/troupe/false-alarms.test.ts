/** Correct apps that the test kit must let pass, each beside the faulty app that it must still catch. */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as realSleep } from 'node:timers/promises'
import { CapturedLogs } from '@troupe/testkit'
import {
  actor,
  type ActorRef,
  Behaviors,
  defineApp,
  entity,
  EntityType,
  refOf,
  request,
} from 'troupe'
import { Effect, EventSourced, Persistence } from 'troupe/persistence'
import { exploreApp, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const { logger } = new CapturedLogs()
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

describe("a test's error list (t.errors) for a reminder that sends a request to an actor", () => {
  type Open = { type: 'Open'; replyTo: ActorRef<string> }
  function lockers(flaw?: 'mute' | 'throw' | 'own code') {
    const Locker = EntityType.create<Open>('locker', () =>
      Behaviors.handle({
        Open() {
          if (flaw === 'throw') throw new Error('jammed')
          return flaw === 'mute' ? Behaviors.same : 'open'
        },
      }),
    )
    const rental = entity('rental', {
      state: false,
      methods: { begin: (self) => self.remind('over', '1s') },
      queries: { isOver: (self) => self.state },
      reminders: {
        async over(self) {
          if (flaw === 'own code') throw Object.assign(new Error('no id'), { code: 'STORE_ID' })
          await request(refOf(self, Locker, self.id), { type: 'Open' })
          self.state = true
        },
      },
    })
    return defineApp({ name: 'lockers', entities: { locker: Locker, rental } })
  }

  /** Drops the first request, and returns the codes in `t.errors` a minute later. */
  async function errorsAfterDrop(app: ReturnType<typeof lockers>) {
    await using t = await testApp(app, { logger })
    const held = t.intercept({ type: 'Open' })
    await t.client.rental('7').begin()
    ;(await held).drop()
    await t.clock.advance('1m')
    return t.errors.splice(0).flatMap((error) => Reflect.get(error, 'code') ?? [])
  }

  it('does not fail exploreApp when the request is dropped and the retry succeeds', async () => {
    const { runs } = await exploreApp(lockers(), { faults: ['lose'], logger }, async (t) => {
      await t.client.rental('7').begin()
      await t.clock.advance('40s')
      expect(await t.client.rental('7').isOver()).toBe(true)
    })
    expect(runs).toBeGreaterThan(0)
  })

  it.each([
    [undefined, []],
    ['mute', ['ASK_TIMED_OUT']],
    ['throw', ['HANDLER_FAILED']],
  ] as const)(
    "omits the timeout of a dropped request unless the actor has a bug (actor's bug: %s, codes in t.errors: %j)",
    async (flaw, codes) => {
      expect(await errorsAfterDrop(lockers(flaw))).toEqual(codes)
    },
  )

  it.each([
    ['mute', 'a short delay', 1, 'ASK_TIMED_OUT'],
    ['own code', 'a long delay', 200, 'STORE_ID'],
  ] as const)(
    'lists a real bug despite an injected network delay (bug: %s, during %s)',
    async (flaw, _, delayMs, code) => {
      await using t = await testApp(lockers(flaw), { logger })
      t.store.fail()
      t.store.fail(0)
      t.network.delay(delayMs)
      await t.client.rental('7').begin()
      await t.clock.advance('1m')
      expect(t.errors.splice(0)).toMatchObject([{ code }])
    },
  )

  it(
    'fails a simulation if the actor never replies, but not if the simulation merely ends right after the injected faults',
    { tags: 'long' },
    async () => {
      const simulate = (flaw?: 'mute') =>
        simulateApp(lockers(flaw), { seeds: 2, shrinkRunsMax: 0, logger }, async (t) => {
          const faults = t.faults({ duration: '30s' })
          await t.client.rental('7', { timeout: '10m' }).begin()
          await faults
        })
      await simulate()
      await expect(simulate('mute')).rejects.toThrow('reminder over of rental/7 failed')
    },
  )

  it("omits an unresponsive actor's timeouts during an injected network delay, and lists them after the delay ends", async () => {
    await using t = await testApp(lockers('mute'), { logger })
    t.network.delay(200)
    await t.client.rental('7').begin()
    await t.clock.advance('1m')
    expect(t.errors).toEqual([])

    t.network.heal()
    await t.clock.advance('5m')
    expect(t.errors.splice(0)).toMatchObject([{ code: 'ASK_TIMED_OUT' }])
  })
})

describe('an unsupervised persistent actor under injected store faults', () => {
  type Add = { type: 'Add'; replyTo: ActorRef<number> }
  let isJammed = false
  function counters(flaw?: 'handler' | 'load') {
    const Counter = EntityType.create<Add>('counter', ({ id, epoch }) =>
      EventSourced.behavior<Add, number, number>({
        id: `counter|${id}`,
        epoch,
        empty: 0,
        onCommand(_, { replyTo }) {
          if (isJammed && flaw === 'handler') throw new Error('jammed')
          return Effect.persist(1, (count) => replyTo.tell(count))
        },
        onEvent(count, amount) {
          if (isJammed && flaw === 'load') throw new Error('jammed')
          return count + amount
        },
      }),
    )
    return defineApp({ name: 'counters', entities: { counter: Counter } })
  }

  it('adds no store failure to t.errors', async () => {
    isJammed = false
    await using t = await testApp(counters(), { logger, arbiter: false })
    const add = () => request(t.client.counter('a'), { type: 'Add' })
    await add()
    t.store.fail()
    // Enough failures to open the circuit breaker.
    for (let i = 0; i < 12; i++) await expect(add()).rejects.toThrow()
    t.store.heal()
    await t.clock.advance('30s')

    expect(await add()).toBeGreaterThan(1)
    expect(t.errors).toEqual([])
  })

  it.each(['handler', 'load'] as const)(
    'still adds an exception from its own code to t.errors (thrown in: %s)',
    async (flaw) => {
      isJammed = false
      await using t = await testApp(counters(flaw), { logger })
      const add = () => request(t.client.counter('a'), { type: 'Add' })
      await add()
      await t.restart()
      t.store.delay(5)
      isJammed = true

      await expect(add()).rejects.toThrow()
      expect(t.errors.splice(0)).toHaveLength(1)
    },
  )
})

describe('faults() of a simulation', () => {
  const item = entity('item', { state: 0, methods: { add: (self) => ++self.state } })

  /** Returns in how many seeds a node's circuit breaker is still open when `faults()` resolves. */
  async function seedsWithOpenBreaker() {
    let count = 0
    const app = defineApp({ name: 'items', entities: { item } })
    await simulateApp(app, { seeds: 3, nodes: 1, logger }, async (t) => {
      const faults = t.faults({ duration: '3s', count: 0 })
      for (let i = 0; i < 100; i++) {
        void t.client
          .item(`${i}`)
          .add()
          .catch(() => {})
        await t.clock.advance(30)
      }
      await faults
      if (!Persistence.get(t.nodes[0].system).health.isHealthy) count++
    })
    return count
  }

  it("resolves only after the store's circuit breaker has closed", async () => {
    expect(await seedsWithOpenBreaker()).toBe(0)
  })
})

describe('a mock HTTP server that an actor under testApp calls with the real fetch', () => {
  type Get = (body?: string) => Promise<Response>
  /** Runs `work` in a handler, and returns its result with the virtual time that it took. */
  async function inActor(
    mock: RequestListener,
    work: (get: Get) => Promise<string>,
    stepMs = 10_000,
  ) {
    const server = createServer(mock).listen(0, '127.0.0.1')
    onTestFinished(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const [captured, { port }] = [fetch, server.address() as AddressInfo]
    let outcome: [string, number] | undefined
    const worker = actor<'Run'>('worker', () =>
      Behaviors.receive(async () => {
        const startedAt = Date.now()
        outcome = [
          await work((body = '') => captured(`http://127.0.0.1:${port}`, { method: 'POST', body })),
          Date.now() - startedAt,
        ]
        return Behaviors.same
      }),
    )
    const app = defineApp({ name: 'shop', actors: [worker] })
    await using t = await testApp(app, { nodes: 1 })
    refOf(t.nodes[0], worker).tell('Run')
    for (let ms = 0; ms < 10_000; ms += stepMs) await t.clock.advance(stepMs)
    return outcome
  }
  const read = async (get: Get) => (await get()).text()
  const readOrDefault = (get: Get) =>
    Promise.race([read(get).catch(() => 'failed'), sleep(100).then(() => 'default')])
  const streaming: RequestListener = (_, response) =>
    void (async () => {
      for (let part = 0; part < 10; part++) {
        response.write(`${part}`)
        await sleep(500)
      }
      response.end()
    })()
  const slow: RequestListener = (_, response) => void setTimeout(() => response.end('420'), 200)

  it.each([10_000, 700])(
    'streams its response on virtual time (clock step: %i ms)',
    async (stepMs) => {
      expect(await inActor(streaming, read, stepMs)).toEqual(['0123456789', 5_000])
    },
  )

  it("lets the actor's 100 ms timeout fire first if the server delays its response by 200 ms", async () => {
    expect(await inActor(slow, readOrDefault)).toEqual(['default', 100])
  })

  it('transfers large bodies without advancing virtual time, even while a timer in the server is pending', async () => {
    const guarded: RequestListener = (sent, response) => {
      setTimeout(() => response.destroy(), 5_000)
      sent.resume().on('end', () => response.end('x'.repeat(3e6)))
    }
    const size = async (get: Get) => `${(await (await get('x'.repeat(3e6))).text()).length}`
    expect(await inActor(guarded, size)).toEqual(['3000000', 0])
  })

  it('responds without advancing virtual time if the server cancels the timer that it started', async () => {
    const guarded: RequestListener = (_, response) => {
      clearTimeout(setTimeout(() => response.destroy(), 1_000))
      response.end('420')
    }
    expect(await inActor(guarded, readOrDefault)).toEqual(['420', 0])
  })
})

describe('exploreApp', () => {
  it("delivers an actor's Terminated signal only after a delayed message that the actor sent before it stopped", async () => {
    const seen: string[] = []
    const Boss = EntityType.create<string>('boss', () =>
      Behaviors.receive(
        (message, context) => {
          if (message !== 'Go') return (seen.push(message), Behaviors.same)
          const boss = context.self
          const worker = Behaviors.setup<never>(() => (boss.tell('Done'), Behaviors.stopped))
          context.watch(context.spawn(worker, 'worker'))
          return Behaviors.same
        },
        ({ type }) => (seen.push(type), Behaviors.same),
      ),
    )
    const app = defineApp({ name: 'jobs', entities: { boss: Boss } })
    const options = { nodes: 1, faults: ['delay', 'overtake'], messages: { type: 'Done' } } as const

    const { runs } = await exploreApp(app, options, async (t) => {
      seen.length = 0
      t.client.boss('1').tell('Go')
      await t.clock.advance('30s')
      expect(seen).toEqual(['Done', 'Terminated'])
    })
    expect(runs).toBeGreaterThan(0)
  })

  it.each([
    [1, /\naround the faults/],
    [20, /\nother last messages, oldest first:\n[^]*\naround the faults/],
  ])(
    'lists each message only once in a failure report (%i messages after the fault)',
    async (count, layout) => {
      const Bell = EntityType.create<string>('bell', () => Behaviors.ignore)
      const Button = EntityType.create<string>('button', () =>
        Behaviors.receive(
          (_, context) => (refOf(context, Bell, 'hall').tell('Ring'), Behaviors.same),
        ),
      )
      const app = defineApp({ name: 'house', entities: { bell: Bell, button: Button } })

      const report = await exploreApp(app, { faults: ['lose'], logger }, async (t) => {
        t.client.button('door').tell('Press')
        await t.clock.advance('1s')
        for (let i = 0; i < count; i++) t.client.bell('yard').tell(`Note${i}`)
        await t.clock.advance('1s')
        expect(t.messages({ type: 'Ring' })[0]?.outcome).toBe('Handled')
      }).then(
        () => '',
        (error: Error) => error.message,
      )

      const listed = report.match(/\b(Press|Note\d+)\b/g) ?? []
      expect(listed).toHaveLength(count + 1)
      expect(new Set(listed).size).toBe(count + 1)
      expect(report).toMatch(layout)
    },
  )
})

it('t.messages({ to }) warns about an overflowed message log only if messages to that recipient were evicted', async () => {
  const Box = EntityType.create<string>('box', () => Behaviors.ignore)
  const app = defineApp({ name: 'post', entities: { box: Box } })
  await using t = await testApp(app, { nodes: 1, logger })
  t.client.box('early').tell('Letter')
  await t.clock.advance('1s')
  for (let i = 0; i < 10_001; i++) t.client.box('busy').tell('Letter')
  await t.clock.advance('1s')

  expect([t.messages({ to: 'box/never' }), t.messages({ to: 'mailer' }), t.errors]).toEqual([
    [],
    [],
    [],
  ])
  expect(t.messages({ to: 'box/early' })).toEqual([])
  expect(t.errors.splice(0).map(String)).toEqual([expect.stringContaining('found none')])
})

it(
  "testApp waits only briefly for a dependency's disposer that already hung in an earlier test",
  { tags: 'long' },
  async () => {
    using _silent = vi.spyOn(console, 'error').mockImplementation(() => {})
    const realTimeout = setTimeout
    const events: string[] = []
    // Each disposer would end after half of the full wait, unless it hangs.
    let hangs = true
    const open = () => ({
      [Symbol.asyncDispose]: () =>
        new Promise<void>((resolve) => {
          events.push('begun')
          if (!hangs) realTimeout(() => resolve(void events.push('ended')), 500)
        }),
    })
    const app = defineApp({ name: 'shop', deps: { poller: open } })
    await (await testApp(app, { nodes: 2 })).stop()

    hangs = false
    await (await testApp(app, { nodes: 2 })).stop()

    expect(events).toEqual(['begun', 'begun', 'begun', 'begun'])
  },
)

it(
  "testApp still waits for a dependency's disposer that was slow in an earlier test but eventually finished",
  { tags: 'long' },
  async () => {
    using _silent = vi.spyOn(console, 'error').mockImplementation(() => {})
    let [open, closeMs] = [0, 1_100]
    const pool = () => (
      open++,
      { [Symbol.asyncDispose]: () => realSleep(closeMs).then(() => void open--) }
    )
    const app = defineApp({ name: 'shop', deps: { pool } })
    await (await testApp(app, { nodes: 2 })).stop()
    await vi.waitUntil(() => open === 0, 30_000)

    closeMs = 50
    await (await testApp(app, { nodes: 2 })).stop()

    expect(open).toBe(0)
  },
)
