// Programs of release 0.7.0. Each passes and compiles there too.
import { runInThisContext } from 'node:vm'
import { actor, defineApp, entity, refOf } from 'troupe'
import {
  type ActorRef,
  askAgain,
  type Behavior,
  Behaviors,
  request,
  Routers,
  type SpawnOptions,
  StatusReply,
} from 'troupe/actor'
import { encodeState, GSet, HybridClock, LWWRegister, mergeState, ORSet } from 'troupe/crdt'
import { GCounterKey, LWWMapKey, readMajority, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { expectSteady, exploreApp, testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'

type Get = { type: 'Get'; replyTo: ActorRef<unknown> }
type Command = Get | { type: 'Work'; ms: number }

const DAY_MS = 86_400_000
const TWICE = { timeoutMs: 1_000, attempts: 2 }
const empty = defineApp({ name: 'shop', entities: {} })
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const clock = (name: string) => new HybridClock(name, { wallMs: () => 1 })

const worker = (reply: (message: Get) => unknown): Behavior<Command> =>
  Behaviors.receive(async (message) => {
    if (message.type === 'Work') await sleep(message.ms)
    else message.replyTo.tell(await reply(message))
    return Behaviors.same
  })

async function sharded<M>(behavior: Behavior<M>) {
  const type = EntityType.create('desk', () => behavior)
  const t = await testApp(
    defineApp({ name: 'shop', entities: { desk: type as EntityType<never> } }),
    { nodes: 2 },
  )
  return Object.assign(t, { refs: t.nodes.map((node) => refOf(node, type, 'a')) })
}

/** Runs `use` with a spawned actor for ten virtual seconds. */
async function withSpawned(
  behavior: Behavior<Command>,
  options: SpawnOptions<Command>,
  use: (ref: ActorRef<Command>) => Promise<unknown>,
) {
  let result: unknown
  const Parent = actor('parent', () =>
    Behaviors.setup((context) => {
      void use(context.spawn(behavior, 'child', options))
        .catch(String)
        .then((value) => (result = value))
      return Behaviors.ignore
    }),
  )
  await using t = await testApp(defineApp({ ...empty, actors: [Parent] }), { nodes: 1 })
  await t.clock.advance('10s')
  return result
}

describe('0.7.0 compatibility: a request with `attempts` above 1', () => {
  it.each([StatusReply.error('unavailable'), new Error('unavailable')])(
    'is handled a second time if the first attempt replies with an error after timing out: %o',
    async (failure) => {
      let calls = 0
      await using t = await sharded(worker(() => (++calls === 1 ? failure : 'rate')))
      for (const ref of t.refs) {
        calls = 0
        ref.tell({ type: 'Work', ms: 1_500 })
        expect(await request(ref, { type: 'Get' }, TWICE)).toBe('rate')
      }
    },
  )

  it("can be serialized as JSON by the recipient, and has only the sender's fields and replyTo", async () => {
    await using t = await sharded(
      worker((message) => Object.keys(JSON.parse(JSON.stringify(message)))),
    )
    for (const ref of t.refs)
      expect(await request(ref, { type: 'Get' }, TWICE)).toEqual(['type', 'replyTo'])
  })

  it('is handled a second time if askAgain builds the second attempt with a different field value', async () => {
    await using t = await sharded(worker((message) => Reflect.get(message, 'number')))
    let number = 0
    t.refs[0]!.tell({ type: 'Work', ms: 1_500 })
    const create = (replyTo: ActorRef<unknown>) => ({
      type: 'Get' as const,
      replyTo,
      number: ++number,
    })
    expect(await askAgain(t.refs[0]!, create, TWICE)).toBe(2)
  })

  it('overtakes queued messages of lower priority in a priority mailbox', async () => {
    const priority = ({ type }: Command) => (type === 'Get' ? 0 : 1)
    const reply = withSpawned(
      worker(() => 'rate'),
      { priority },
      (ref) => {
        for (let i = 0; i < 9; i++) ref.tell({ type: 'Work', ms: 500 })
        return request(ref, { type: 'Get' }, TWICE)
      },
    )
    expect(await reply).toBe('rate')
  })

  it("is rejected when the recipient's mailbox is full", async () => {
    const reply = withSpawned(
      worker(() => 'rate'),
      { mailboxCapacity: 1 },
      (ref) => {
        ref.tell({ type: 'Work', ms: 500 })
        return request(ref, { type: 'Get' }, TWICE)
      },
    )
    expect(await reply).toContain('is full, so Get was dropped')
  })

  it('is retried on another routee when the first routee of a pool is stuck', async () => {
    const reply = withSpawned(
      Routers.pool(
        2,
        worker(() => 'rate'),
      ),
      {},
      (ref) => {
        for (const ms of [9_000, 1]) ref.tell({ type: 'Work', ms })
        return request(ref, { type: 'Get' }, TWICE)
      },
    )
    expect(await reply).toBe('rate')
  })

  it('takes the recorded virtual time when it is followed by a majority write and a majority read', async () => {
    const Visits = GCounterKey.create('visits')
    const desk = EntityType.create('desk', () => worker(() => 1))
    await using t = await testApp(defineApp({ name: 'shop', entities: { desk } }), { seed: 7 })
    const began = t.clock.now()
    const times: number[] = []
    for (const node of [...t.nodes, ...t.nodes]) {
      await request(refOf(node, desk, `${times.length}`), { type: 'Get' }, TWICE)
      await t.run(
        node.data.update(Visits, (count) => count.increment(), {
          consistency: writeMajority({ timeoutMs: 3_000 }),
        }),
      )
      await t.run(node.data.get(Visits, { consistency: readMajority({ timeoutMs: 3_000 }) }))
      times.push(t.clock.now() - began)
    }
    expect(times).toEqual([4, 13, 21, 26, 33, 41])
  })
})

it('a reply can contain the same remote actor ref twice, and both copies equal the original', async () => {
  const members: ActorRef<string>[] = []
  type Join = { type: 'Join'; member: ActorRef<string>; replyTo: ActorRef<ActorRef<string>[]> }
  await using t = await sharded(
    Behaviors.receive<Join>(({ member, replyTo }) => {
      members.push(member)
      replyTo.tell([...members])
      return Behaviors.same
    }),
  )
  for (const [i, node] of t.nodes.entries()) {
    const member = node.createProbe<string>().ref
    await request(t.refs[i]!, { type: 'Join', member })
    const list = await request(t.refs[i]!, { type: 'Join', member })
    expect(list.filter((each) => each.equals(member))).toHaveLength(2)
  }
})

describe('0.7.0 compatibility: CRDTs', () => {
  it("an LWWRegister's `value` is read-only: assignment is ignored in non-strict code, and Object.assign throws", () => {
    const register = LWWRegister.create<number>(clock('a'))
    runInThisContext('(register) => register.set(register.value = 2)')(register)
    expect(register.value).toBe(2)
    expect(Reflect.set(register, 'value', 3)).toBe(false)
    expect(() => Object.assign(register, { value: 3 })).toThrow(TypeError)
  })

  it.each([
    ['a Buffer', (bytes: Uint8Array) => Buffer.from(Buffer.from(bytes).toString('hex'), 'hex')],
    ['an array from JSON', (bytes: Uint8Array) => JSON.parse(JSON.stringify([...bytes]))],
  ])('an LWWRegister and an ORSet can merge an encoded state that is passed as %s', (_, sent) => {
    const [register, set] = [LWWRegister.create(clock('a')), ORSet.create(clock('a'))]
    register.set('tea')
    set.add({ name: 'tea' })
    const copies = [LWWRegister.create(clock('b')), ORSet.create(clock('b'))] as const
    mergeState(copies[0], sent(encodeState(register)))
    mergeState(copies[1], sent(encodeState(set)))
    expect([copies[0].value, ...copies[1].values()]).toEqual(['tea', { name: 'tea' }])
  })

  it('a GSet is equal under toStrictEqual to a copy made from its encoded state', () => {
    const [set, copy] = [GSet.create(), GSet.create()]
    set.add({ name: 'tea' })
    mergeState(copy, encodeState(set))
    expect(copy).toStrictEqual(set)
  })
})

it("mutating a value read from a CRDT does not fail a test with `strict: 'all'`", async () => {
  using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
  const Cart = LWWMapKey.create<string, { count: number }>('cart')
  const t = await testApp(empty, { nodes: 2, strict: 'all' })
  const { data } = t.nodes[0]
  await data.update(Cart, (cart) => cart.put('tea', { count: 1 }))
  await t.clock.advance('2s')
  await data.update(Cart, (cart) => cart.put('tea', Object.assign(cart.get('tea')!, { count: 2 })))
  expect('get' in (await data.update(Cart, (cart) => cart))).toBe(false)
  await t.clock.advance('2m')
  expect(printed).not.toHaveBeenCalled()

  const refused = await data.update(Cart, () => {
    throw new Error('sold out')
  })
  expect(refused.type).toBe('ModifyFailure')
  data.read(Cart)!.get('tea')!.count++
  await t.stop()
  expect(t.errors).toEqual([])
})

describe('exploreApp with randomRuns', () => {
  interface Db {
    read(): Promise<number>
    write(count: number): Promise<unknown>
    select(): PromiseLike<number>
  }
  const stock = entity('stock', {
    deps: {} as { db: Db },
    state: 0,
    methods: {
      count: async (self) => await self.deps.db.select(),
      add: async ({ deps: { db } }) => void (await db.write((await db.read()) + 1)),
    },
  })
  function db(): Db {
    let count = 0
    return {
      read: async () => count,
      write: async (next) => (count = next),
      // oxlint-disable-next-line unicorn/no-thenable
      select: () => ({ then: (resolve) => Promise.resolve(count).then(resolve) }),
    }
  }
  const app = defineApp({ name: 'shop', entities: { stock }, deps: { db } })

  it('passes when a dependency returns a thenable that is not a Promise, such as a query builder', async () => {
    using _ = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const result = await exploreApp(
      app,
      { nodes: 1, faults: [], randomRuns: 2, strict: 'all' },
      async (t) => {
        expect(await t.client.stock('a').count()).toBe(0)
      },
    )
    expect(result).toEqual({ runs: 2 })
  })

  it('finds a race condition in the same random run ("random-4") as release 0.7.0', async () => {
    const search = exploreApp(
      app,
      { nodes: 1, faults: [], randomRuns: 50 },
      async ({ client, clock }) => {
        await Promise.all([
          client.stock('a').add(),
          clock.advance(20).then(() => client.stock('b').add()),
        ])
        expect(await client.stock('a').count()).toBe(2)
      },
    )
    await expect(search).rejects.toThrow("only: 'random-4'")
  })
})

describe('the leak check of expectSteady, with deploys enabled', { tags: 'long' }, () => {
  const options = { nodes: 1, roundsPerDay: 1, deploy: true, allow: ['heap'] }

  it('does not report a leak for child actors that live for 90 days and then stop', async () => {
    const trial = Behaviors.setup<string>(({ timers }) => {
      timers.startSingleTimer('end', 'End', 90 * DAY_MS)
      return Behaviors.receive(() => Behaviors.stopped)
    })
    const Trials = actor('trials', () =>
      Behaviors.receive<number>((_, context) => (context.spawn(trial), Behaviors.same)),
    )
    const figures = await expectSteady(
      defineApp({ ...empty, actors: [Trials] }),
      options,
      (t, round) => refOf(t.nodes[0], Trials).tell(round),
    )
    expect(figures).toMatchObject({ 'running actors trials/*': 1 })
  })

  it('does not report a leak for sharded actors that are passivated after 60 idle days', async () => {
    const trial = EntityType.create<number>('trial', () => Behaviors.ignore)
    const figures = await expectSteady(
      defineApp({
        name: 'shop',
        entities: { trial },
        settings: { sharding: { passivateAfterMs: 60 * DAY_MS } },
      }),
      options,
      (t, round) => t.client.trial(`${round}`).tell(round),
    )
    expect(figures).toMatchObject({ 'running actors trial/*': 1 })
  })
})
