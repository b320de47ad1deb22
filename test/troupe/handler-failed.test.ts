import {
  actor,
  type ActorRef,
  type Behavior,
  Behaviors,
  defineApp,
  entity,
  EntityType,
  LWWMapKey,
  refOf,
  request,
  SupervisorStrategy,
  UserError,
} from 'troupe'
import { type ActorContext, Routers, RoutingStrategy } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { afterEach, describe, expect, it, vi } from 'vitest'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const codeOf = (reply: Promise<unknown>) => reply.catch(({ code }) => code)
const range = (count: number) => Array.from({ length: count }, (_, i) => i)
const fail = (): never => {
  throw new Error('secret')
}

type Parts = Partial<Parameters<typeof defineApp>[0]>
const start = (parts: Parts, options: Parameters<typeof testApp>[1] = {}) =>
  testApp(defineApp({ name: 'failing', entities: {}, ...parts }), {
    nodes: 1,
    strict: false,
    logger,
    ...options,
  })

type Command =
  | { type: 'Bad'; replyTo?: ActorRef<string> }
  | { type: 'Good'; replyTo: ActorRef<string> }
  | { type: 'Noop' }
const picky = Behaviors.handle<Command>({ Bad: fail, Good: () => 'ok', Noop() {} })

afterEach(() => void vi.restoreAllMocks())

describe('the HANDLER_FAILED error', () => {
  it('names the actor and the message type, and exposes the original exception only in the `cause` property', async () => {
    const Picky = actor('picky', () => picky)
    let error: unknown
    const Caller = actor<string>('caller', () =>
      Behaviors.receive((message, context) => {
        if (message === 'go')
          context.ask(
            refOf(context, Picky),
            (replyTo: ActorRef<string>): Command => ({ type: 'Bad', replyTo }),
            { timeoutMs: 10_000 },
            String,
            (failure) => ((error = failure), 'failed'),
          )
        return Behaviors.same
      }),
    )
    await using t = await start({ actors: [Picky, Caller] })
    refOf(t.nodes[0], Caller).tell('go')
    await t.clock.advance(1)
    expect(error).toMatchObject({
      code: 'HANDLER_FAILED',
      message:
        'picky failed while handling Bad, which may have taken effect; see the log of its node',
      cause: { message: 'secret' },
    })
  })

  it('does not replace a reply that the handler sent before it threw, for local and remote callers', async () => {
    const Late = actor<Command>(
      'late',
      () =>
        Behaviors.receive(
          (message) => ('replyTo' in message && message.replyTo?.tell('sent'), fail()),
        ),
      { singleton: true },
    )
    await using t = await start({ actors: [Late] }, { nodes: 2 })
    for (const node of t.nodes)
      expect(await request(refOf(node, Late), { type: 'Bad' })).toBe('sent')
  })

  it.each([
    ['no further attempt is made', 0, 'HANDLER_FAILED', 1],
    ['the retry in flight decides the result', 1_500, 'second', 2],
  ])(
    "ends a request's retries, unless a retry is already in flight (case: %s)",
    async (_, throwsAfterMs, result, expectedRuns) => {
      let runs = 0
      const Slow = actor<{ type: 'Go'; replyTo: ActorRef<string> }>('slow', () =>
        Behaviors.handle({ Go: () => (++runs > 1 ? 'second' : sleep(throwsAfterMs).then(fail)) }),
      )
      await using t = await start({ actors: [Slow] })
      expect(
        await codeOf(
          request(refOf(t.nodes[0], Slow), { type: 'Go' }, { attempts: 3, timeoutMs: 1_000 }),
        ),
      ).toBe(result)
      await t.clock.advance('5s')
      expect(runs).toBe(expectedRuns)
    },
  )

  describe.each([false, true])('for a persistent actor (pipelining: %s)', (pipelining) => {
    type Add = { isBad?: boolean; replyTo: ActorRef<number> }
    const typeWith = (strategy: SupervisorStrategy) =>
      EntityType.create<Add>('stored', ({ id, epoch }) =>
        Behaviors.supervise(
          DurableState.behavior<Add, number>({
            id: `stored|${id}`,
            epoch,
            empty: 0,
            pipelining,
            onCommand: (count, { isBad, replyTo }) =>
              Effect.persist(count + 1, (next: number) => replyTo.tell(isBad ? fail() : next)),
          }),
        ).onFailure(strategy),
      )

    it('is returned only for the request whose persist callback threw', async () => {
      const Stored = typeWith(SupervisorStrategy.restart())
      await using t = await start({ entities: { stored: Stored } })
      const ref = refOf(t.nodes[0], Stored, 'a')
      const replies = [false, true, false].map((isBad) => codeOf(request(ref, { isBad })))
      expect(await Promise.all(replies)).toEqual([1, 'HANDLER_FAILED', 3])
    })

    it('does not replace OUTCOME_UNKNOWN after a failed write, or NOT_DELIVERED after a failed load', async () => {
      const Stored = typeWith(SupervisorStrategy.resume)
      await using t = await start({ entities: { stored: Stored } }, { arbiter: false })
      const ref = refOf(t.nodes[0], Stored, 'a')
      await request(ref, {})
      t.store.fail()
      expect(await codeOf(request(ref, {}))).toBe('OUTCOME_UNKNOWN')
      // The command is requeued after its first failed load, and dropped after the second.
      expect(await codeOf(request(ref, {}))).toBe('NOT_DELIVERED')
    })
  })

  it('makes a strict test fail with advice to return the failure as a reply, if the handler threw a UserError', async () => {
    const Shop = actor<Command>('shop', () =>
      Behaviors.receive(() => Promise.reject(new UserError('SOLD_OUT'))),
    )
    const t = await start({ actors: [Shop] }, { strict: 'all' })
    expect(await codeOf(request(refOf(t.nodes[0], Shop), { type: 'Bad' }))).toBe('HANDLER_FAILED')
    await expect(t.stop()).rejects.toThrow('return an expected failure as the reply')
  })
})

describe('the restart of an actor()', () => {
  type Setup = (context: ActorContext<Command>) => void

  async function startWith(setup: Setup, behavior = picky, options = {}) {
    const starts: number[] = []
    const Actor = actor<Command>(
      'actor',
      () => Behaviors.setup((context) => (starts.push(Date.now()), setup(context), behavior)),
      options,
    )
    const t = await start({ actors: [Actor] })
    await t.clock.advance('1s')
    return Object.assign(t, { starts, ref: refOf(t.nodes[0], Actor) })
  }

  describe.each([false, true])('with singleton: %s', (singleton) => {
    it.each<[string, Setup]>([
      ['does nothing', () => {}],
      ['sends itself a valid message', ({ self }) => self.tell({ type: 'Noop' })],
    ])(
      "happens without backoff for each of 200 queued failing messages, if the actor's setup %s",
      async (_, setup) => {
        await using t = await startWith(setup, picky, { singleton })
        const at = t.clock.now()
        // The first arrives alone, as it can from another node.
        t.ref.tell({ type: 'Bad' })
        await t.clock.advance(0)
        for (const _each of range(199)) t.ref.tell({ type: 'Bad' })
        expect(await request(t.ref, { type: 'Good' })).toBe('ok')
        expect([t.clock.now() - at, t.starts.length]).toEqual([0, 201])
      },
    )
  })

  it('happens without backoff after each of 50 sequential requests that make the handler throw', async () => {
    await using t = await startWith(() => {})
    const at = t.clock.now()
    for (const _ of range(50))
      expect(await codeOf(request(t.ref, { type: 'Bad' }))).toBe('HANDLER_FAILED')
    expect(t.clock.now() - at).toBe(0)
  })

  it.each([5, 40, 90, 300])(
    'delays a valid request by at most 250 ms after a stream of failing messages (one every %d ms)',
    async (gapMs) => {
      await using t = await startWith(() => {})
      for (const _ of range(100)) {
        t.ref.tell({ type: 'Bad' })
        await t.clock.advance(gapMs)
      }
      expect(await request(t.ref, { type: 'Good' }, { timeoutMs: 250 })).toBe('ok')
    },
  )

  const bad = (): Command => ({ type: 'Bad' })
  const slowly = Behaviors.handle<Command>({
    Bad: () => sleep(150).then(fail),
    Good: () => 'ok',
    Noop() {},
  })
  const child = (run: () => void) => Behaviors.setup(() => (run(), Behaviors.empty))

  it.each<[string, Setup, Behavior<Command>?]>([
    ['throws', fail],
    ['sends itself a failing message', ({ self }) => self.tell(bad())],
    ['sends itself three failing messages', ({ self }) => range(3).forEach(() => self.tell(bad()))],
    ['sends itself a message that fails slowly', ({ self }) => self.tell(bad()), slowly],
    [
      'pipes a slow result to itself as a failing message',
      (context) => context.pipeToSelf(sleep(150), bad, bad),
    ],
    [
      'schedules a failing message with a timer',
      ({ timers }) => timers.startSingleTimer('t', bad(), 150),
    ],
    [
      'schedules a failing message with scheduleOnce',
      (context) => context.scheduleOnce(150, context.self, bad()),
    ],
    ['watches a child that fails', (context) => context.watch(context.spawn(child(fail)))],
  ])("uses exponential backoff if the actor's setup %s", async (_, setup, behavior) => {
    await using t = await startWith(setup, behavior)
    await t.clock.advance('20s')
    const gaps = t.starts.slice(1).map((at, i) => at - t.starts[i]!)
    expect(gaps.length).toBeGreaterThan(6)
    gaps.forEach((gap, i) => expect(gap).toBeGreaterThanOrEqual(Math.min(100 * 2 ** i, 5_000)))
  })

  it.each<[string, number, (self: ActorRef<Command>) => void]>([
    ['one failing tell', 50, (self) => self.tell(bad())],
    ['two failing tells', 400, (self) => range(2).forEach(() => self.tell(bad()))],
    ['a failing ask', 1_100, (self) => void codeOf(request(self, { type: 'Bad' }))],
  ])(
    "is rate-limited if the actor's child sends it a failing message at every start (the child sends %s)",
    async (_, startsMax, send) => {
      await using t = await startWith(
        (context) => void context.spawn(child(() => send(context.self))),
      )
      await t.clock.advance('20s')
      expect(t.starts.length).toBeLessThan(startsMax)
    },
  )

  const loading = Behaviors.handle<Command>({
    Noop: (_, context) => context.pipeToSelf(sleep(150), bad, bad),
    Bad: fail,
    Good: () => 'ok',
  })
  const slowToOpen = Behaviors.withResource(
    { open: () => sleep(150), close() {} },
    (_, context: ActorContext<Command>) => {
      context.messageAdapter(bad).tell(1)
      return picky
    },
  )
  const stoppingRoutees = (strategy: SupervisorStrategy) =>
    Behaviors.supervise(
      Routers.pool(2, Behaviors.supervise(child(fail)).onFailure(SupervisorStrategy.stop)),
    ).onFailure(strategy)

  it.each<[string, Setup, Behavior<Command>?]>([
    [
      "a message from the actor's setup starts a slow pipeToSelf that fails",
      ({ self }) => self.tell({ type: 'Noop' }),
      loading,
    ],
    [
      'the mapping function of a slow pipeToSelf throws',
      (context) => context.pipeToSelf(sleep(150), fail, fail),
    ],
    [
      "the handler of the actor's receive timeout throws",
      (context) => context.setReceiveTimeout(150, bad()),
    ],
    [
      'the first message through a message adapter fails slowly',
      (context) => context.messageAdapter(bad).tell(1),
      slowly,
    ],
    [
      'the first message through a message adapter fails after a resource opens slowly',
      () => {},
      slowToOpen,
    ],
    [
      'no routee can start in a pool that is supervised with restart',
      () => {},
      stoppingRoutees(SupervisorStrategy.restart()),
    ],
    [
      'no routee can start in a pool that is supervised with resume',
      () => {},
      stoppingRoutees(SupervisorStrategy.resume),
    ],
  ])('reaches the maximum backoff of 5 seconds if %s', async (_, setup, behavior) => {
    await using t = await startWith(setup, behavior)
    await t.clock.advance('30s')
    const pauses = t.starts.slice(1).map((at, i) => at - t.starts[i]!)
    expect(Math.max(...pauses)).toBeGreaterThanOrEqual(5_000)
    expect(pauses.length).toBeLessThan(50)
  })

  it("backs off while the actor's initial load keeps failing, and a stashed request is served once the load succeeds", async () => {
    let [loads, isDown] = [0, true]
    type Message = Command | { type: 'Loaded' }
    const Price = actor<Command>('price', () =>
      Behaviors.setup<Message>((context) => {
        loads++
        context.pipeToSelf(sleep(5), (): Message => (isDown ? bad() : { type: 'Loaded' }), bad)
        return Behaviors.handle({
          Loaded: () => context.stash(10).unstashAll(picky as Behavior<Message>),
          Bad: fail,
          Good: (message) => (context.stash(10).stash(message), Behaviors.same),
          Noop() {},
        })
      }),
    )
    await using t = await start({ actors: [Price] })
    const reply = request(refOf(t.nodes[0], Price), { type: 'Good' }, { timeoutMs: 60_000 })
    await t.clock.advance('20s')
    expect(loads).toBeLessThan(12)
    isDown = false
    expect(await reply).toBe('ok')
  })

  it('happens only once when eight watched children fail together', async () => {
    let starts = 0
    const Feeds = actor<Command>('feeds', () =>
      Behaviors.setup((context) => {
        starts++
        const children = range(8).map(() => context.spawn(picky))
        for (const each of children) context.watch(each)
        return Behaviors.receive(
          (message) => (children.forEach((each) => each.tell(message)), Behaviors.same),
        )
      }),
    )
    await using t = await start({ actors: [Feeds] })
    refOf(t.nodes[0], Feeds).tell(bad())
    await t.clock.advance('40s')
    expect(starts - 1).toBe(1)
  })
})

describe('an actor() that has stopped permanently', () => {
  const stopping = Behaviors.receive<Command>(() => Behaviors.stopped)
  const firstFails = (count = 0) =>
    Behaviors.receive<Command>(() => (count++ === 0 ? fail() : Behaviors.stopped))

  it.each<[string, Behavior<Command>, number]>([
    [
      'supervised with the stop strategy',
      Behaviors.supervise(picky).onFailure(SupervisorStrategy.stop),
      1,
    ],
    [
      'whose last routee has stopped itself',
      Routers.pool(2, Behaviors.supervise(firstFails()).onFailure(SupervisorStrategy.stop)),
      0,
    ],
    ['that has stopped itself', stopping, 0],
    ['whose routees have stopped themselves', Routers.pool(2, stopping), 0],
  ])(
    'logs "actor has stopped after a failure" only if a failure caused the stop (an actor %s)',
    async (_, behavior, lines) => {
      const error = vi.spyOn(logger as { error(fields: object, phrase: string): void }, 'error')
      const Lost = actor('lost', () => behavior)
      await using t = await start({ actors: [Lost] })
      const ref = refOf(t.nodes[0], Lost)
      for (const _each of range(2)) ref.tell({ type: 'Bad' })
      await t.clock.advance('10s')
      expect(await codeOf(request(ref, { type: 'Good' }))).toBe('TARGET_TERMINATED')
      expect(
        error.mock.calls.filter(([, phrase]) =>
          phrase.startsWith('actor has stopped after a failure'),
        ),
      ).toHaveLength(lines)
    },
  )
})

describe('a message that a pool cannot route', () => {
  type Bill = { type: 'Bill'; customer?: string; replyTo: ActorRef<string> }
  const worker = Behaviors.handle<Bill>({ Bill: () => sleep(100).then(() => 'billed') })
  const byCustomer = RoutingStrategy.consistentHashing<Bill>(({ customer }) => customer!)
  const pool = Routers.pool(3, worker, { strategy: byCustomer })
  const supervised = (strategy: SupervisorStrategy) => Behaviors.supervise(pool).onFailure(strategy)
  const ownStrategy = {
    create: () => ({ update() {}, select: ({ customer }: Bill) => customer!.length % 3 }),
  }

  async function billed(behavior: Behavior<Bill>) {
    const Billing = actor('billing', () => behavior)
    await using t = await start({ actors: [Billing] })
    const bill = (fields: object) =>
      codeOf(request(refOf(t.nodes[0], Billing), { type: 'Bill', ...fields }))
    const others = range(30).map((i) => bill({ customer: `c${i}` }))
    await t.clock.advance(10)
    expect(await bill({})).toBe('HANDLER_FAILED')
    return (await Promise.all(others)).filter((reply) => reply === 'billed').length
  }

  it.each([
    ['by default', pool],
    ['under a supervisor that restarts', supervised(SupervisorStrategy.restart())],
  ])('fails alone with a built-in strategy, %s', async (_, behavior) => {
    expect(await billed(behavior)).toBe(30)
  })

  it('does not keep the pool from restarting later, if an interceptor has caught its error', async () => {
    const failsOnce = Behaviors.handle<Bill>({
      Bill: ({ customer }) => (customer === 'bad' ? fail() : 'billed'),
    })
    const caught = Behaviors.intercept(Routers.pool(1, failsOnce, { strategy: byCustomer }), {
      aroundReceive(message, _context, next) {
        try {
          return next(message)
        } catch {
          return Behaviors.same
        }
      },
    })
    const Billing = actor('billing', () => caught)
    await using t = await start({ actors: [Billing] })
    const ref = refOf(t.nodes[0], Billing)
    ref.tell({ type: 'Bill' } as Bill)
    await codeOf(request(ref, { type: 'Bill', customer: 'bad' }))
    await t.clock.advance('5s')

    expect(await codeOf(request(ref, { type: 'Bill', customer: 'ann' }))).toBe('billed')
  })

  it.each([
    ['a supervisor that stops', supervised(SupervisorStrategy.stop)],
    ["the app's own strategy", Routers.pool(3, worker, { strategy: ownStrategy })],
  ])('fails the pool with %s', async (_, behavior) => {
    expect(await billed(behavior)).toBeLessThan(10)
  })
})

describe('an entity() handle used as a value', () => {
  const CURE = 'a handle of an entity(), which would arrive empty; send its id'
  const account = entity('account', {
    state: {} as { other?: unknown },
    methods: {
      take: (_self, _other: unknown) => 'taken',
      keep(self): void {
        self.state.other = self.call(account, 'b')
      },
    },
  })
  type Pay = { type: 'Pay'; payer: unknown; replyTo: ActorRef<string> }
  const Till = actor<Pay>('till', () => Behaviors.handle({ Pay: () => 'paid' }), {
    singleton: true,
  })
  const parts = { entities: { account }, actors: [Till] }

  it("is rejected in arguments, state and replicated data, with advice to use the entity's id instead", async () => {
    await using t = await start(parts)
    const [node] = t.nodes
    const handle = refOf(node, account, 'a')
    await expect(handle.take({ handle })).rejects.toThrow(`.handle is ${CURE}`)
    await expect(handle.keep()).rejects.toThrow(`.other is ${CURE}`)
    for (const value of [handle, new Map([[1, handle]])]) {
      const update = node.data.update(LWWMapKey.create<string, unknown>('map'), (map) =>
        map.put('a', value),
      )
      await expect(t.run(update)).rejects.toThrow(CURE)
    }
  })

  it.each([
    [0, 'paid'],
    [1, 'NOT_SERIALIZABLE'],
  ] as const)(
    "is rejected in a message to another node, and fails the test on the same node too (sender's node index: %d, result: %s)",
    async (from, result) => {
      await using t = await start(parts, { nodes: 2, strict: 'all' })
      const node = t.nodes[from]
      expect(
        await codeOf(request(refOf(node, Till), { type: 'Pay', payer: refOf(node, account, 'a') })),
      ).toBe(result)
      expect(t.errors.splice(0).map(({ message }) => message)).toEqual([
        expect.stringContaining(CURE),
      ])
    },
  )
})

it("queued requests fail with NOT_DELIVERED if a persistent actor's onRecovered throws", async () => {
  let starts = 0
  const desk = EntityType.create('desk', () =>
    DurableState.behavior<{ type: 'Get'; replyTo: ActorRef<number> }, number>({
      id: 'desk|1',
      empty: 0,
      onRecovered() {
        if (++starts === 1) throw new Error('not ready')
      },
      onCommand: (count, { replyTo }) => Effect.reply(replyTo, count),
    }),
  )
  const app = defineApp({ name: 'shop', entities: { desk } })
  await using t = await testApp(app, { nodes: 1, strict: false })
  const get = () =>
    request(refOf(t.nodes[0], desk, '1'), { type: 'Get' }).catch((error: unknown) => error)
  const refused = { code: 'NOT_DELIVERED' }
  expect(await t.run(Promise.all([get(), get()]))).toMatchObject([refused, refused])
})
