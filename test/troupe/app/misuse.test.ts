import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { encodeState, GSet, mergeState, ORSet } from 'troupe/crdt'
import { DurableState, Effect } from 'troupe/persistence'
import { GSetKey, ORMapKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { beforeEach, expect, it, vi } from 'vitest'

type Command = { type: string; replyTo: ActorRef<number> }
const till = EntityType.create('till', ({ id, epoch }) =>
  DurableState.behavior<Command, { cents: number }>({
    id: `till|${id.toLowerCase()}`,
    epoch,
    empty: { cents: 0 },
    onCommand(state, { type, replyTo }) {
      if (type.startsWith('Change')) state.cents++
      if (type === 'ChangeAndWrite') return Effect.persist(state, () => replyTo.tell(1))
      if (type === 'Discard') Effect.persist<object>({ cents: 1 })
      return Effect.reply(replyTo, 1)
    },
  }),
)
const Desk = actor('desk', () =>
  Behaviors.receive<Command>((message, context) => {
    const { type } = message
    if (type === 'Quit') {
      // Its own late messages are no mistake.
      context.scheduleOnce(100, context.self, message)
      context.pipeToSelf(
        new Promise((done) => setTimeout(done, 100)),
        () => message,
        () => message,
      )
      return Behaviors.stopped
    }
    if (type === 'Throw') throw new Error('sold out')
    return type === 'Forget' ? Behaviors.same : Behaviors.unhandled
  }),
)
const job = entity('job', {
  state: {},
  methods: { keepRef: (self) => void (self.state = { desk: refOf(self, Desk) }) },
})
const app = defineApp({ name: 'shop', entities: { till, job }, actors: [Desk] })

let printed: string[]
beforeEach(() => {
  printed = []
  const spy = vi.spyOn(console, 'error').mockImplementation((text) => void printed.push(text))
  return () => spy.mockRestore()
})

it.each([
  ['Change', 'ab', [/changed in place.*Effect\.persist/]],
  ['Discard', 'ab', [/not returned.*Return it/]],
  ['Get', 'aA', [/one persistence id.*till\/a, till\/A/s]],
  ['Get', 'ab', []],
  ['ChangeAndWrite', 'ab', []],
])(
  "testApp with strict: 'warnings' reports misuse of DurableState, but not correct use (command: %s, one-letter entity ids: %s, expected warnings: %s)",
  async (type, ids, warnings) => {
    for (const strict of ['all', 'warnings'] as const) {
      expect(printed).toEqual([])
      await using t = await testApp(app, { strict, nodes: 1 })
      for (const id of ids) await request(refOf(t.nodes[0], till, id), { type })
      expect(t.errors.splice(0)).toHaveLength(printed.length)
    }
    expect(printed).toEqual(warnings.map((each) => expect.stringMatching(each)))
  },
)

it.each(['tags', 'lists'])(
  'an update rejects when its function returns a different CRDT instance than it was given (CRDT key name: %s)',
  async (key) => {
    await using t = await testApp(app, { nodes: 1, strict: false })
    const { data } = t.nodes[0]
    const [Tags, Lists] = [
      GSetKey.create('tags'),
      ORMapKey.create<string, ORSet<string>>('lists', ORSet),
    ]
    await data.update(Tags, (tags) => tags)
    await data.update(Lists, (map) => map.update('old', (set) => (set.add('tea'), set)))
    await data.update(Lists, (map) => map.get('old'))
    expect(printed).toEqual([])
    const update =
      key === 'tags'
        ? data.update(Tags, () => GSet.create())
        : data.update(Lists, (map) => map.update('new', () => map.get('old')))
    await expect(update).rejects.toMatchObject({
      code: 'IGNORED_CHANGE',
      message: expect.stringContaining(key),
    })
  },
)

it.each([
  ['Forget', 'each path of the handler replies'],
  ['Unknown', 'add a handler'],
])(
  "a request's timeout error suggests how to fix the missing reply (message type: %s, advice: %s)",
  async (type, advice) => {
    await using t = await testApp(app, { nodes: 1, strict: false })
    await expect(request(refOf(t.nodes[0], Desk), { type })).rejects.toThrow(advice)
  },
)

it('storing an actor ref in entity state fails with an error that names the field', async () => {
  await using t = await testApp(app, { nodes: 1 })
  await expect(t.client.job('a').keepRef()).rejects.toThrow('state.desk is an actor ref')
})

it('mergeState throws an error that suggests base64 when it is given encoded bytes that were passed through JSON', () => {
  const sent = JSON.parse(JSON.stringify(encodeState(GSet.create())))
  expect(() => mergeState(GSet.create(), sent)).toThrow('base64')
})

it('entity() rejects a function as the initial state, and asks for the value instead', () => {
  expect(() => entity('user', { state: () => ({}), methods: {} })).toThrow('pass the initial value')
})

it('a call under an asynchronous access rule fails with FORBIDDEN, and testApp prints that rules must be synchronous', async () => {
  const access = { open: (async () => true) as never }
  const door = entity('door', { state: 0, methods: { open: () => 1 }, access })
  await using t = await testApp(defineApp({ name: 'a', entities: { door } }), {
    nodes: 1,
    strict: false,
  })
  const opened = t.client.door('a', { as: { id: 'ann' } }).open()
  await expect(opened).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(printed).toEqual([expect.stringContaining('must be synchronous')])
})

const Labels = GSetKey.create<string>('labels')

it.each(['the end', 'an update', 'a tick'])(
  'testApp prints a warning when a CRDT is mutated outside data.update (first check after the mutation: %s)',
  async (by) => {
    const t = await testApp(app, { nodes: 1, strict: false })
    const { data } = t.nodes[0]
    await data.update(Labels, (labels) => {
      labels.add('tea')
    })
    await data.update(Labels, (labels) => {
      labels.add('outer')
      void data.update(Labels, (same) => same.add('inner'))
    })
    await t.clock.advance('5s')
    expect(printed).toEqual([])
    ;(data.read(Labels) as GSet<string>).add('jam')
    if (by === 'an update') await data.update(Labels, (labels) => labels.add('egg'))
    if (by === 'a tick') await t.clock.advance('5s')
    expect(printed).toHaveLength(by === 'the end' ? 0 : 1)
    await t.stop()
    expect(printed).toEqual([
      expect.stringMatching(/outside an update.*data\.update.*key: labels/s),
    ])
  },
)

const Loop = actor('loop', () =>
  Behaviors.receive<{ type: 'Again'; left: number }>(({ type, left }, { self }) => {
    if (left > 0) self.tell({ type, left: left - 1 })
    return Behaviors.same
  }),
)
const row = { count: 0 }
const oven = entity('oven', {
  state: { isDone: false },
  methods: {
    async bake({ state }, waits: boolean) {
      const baked = new Promise((done) => setTimeout(done, 100)).then(() => (state.isDone = true))
      if (waits) await baked
    },
    keep: ({ state }) => void Object.assign(state, { row }),
    look: (self) => self.state.isDone,
  },
  queries: { peek: (self) => self.state.isDone },
})
const kitchen = defineApp({ name: 'kitchen', entities: { oven }, actors: [Desk, Loop] })
const open = (strict: 'all' | 'warnings') => testApp(kitchen, { strict, nodes: 1 })
type Kitchen = Awaited<ReturnType<typeof open>>
const bake = (read: 'look' | 'peek') => async (t: Kitchen, isWrong: boolean) => {
  await t.client.oven('a').keep()
  row.count++
  await t.client.oven('a').bake(!isWrong)
  await t.clock.advance('1s')
  expect(await t.client.oven('a')[read]()).toBe(!isWrong)
}

it.each<[string, RegExp, (t: Kitchen, isWrong: boolean) => unknown]>([
  [
    'state changed after its method returned, detected by the next method',
    /after its method.*entity: oven/s,
    bake('look'),
  ],
  [
    'state changed after its method returned, detected by a query',
    /after its method.*entity: oven/s,
    bake('peek'),
  ],
  [
    'a long loop of messages to self',
    /in a loop.*to: loop.*message: Again/s,
    (t, isWrong) =>
      refOf(t.nodes[0], Loop).tell({ type: 'Again', left: isWrong ? 100_000 : 5_000 }),
  ],
  [
    'a string as a message',
    /is a string.*to: desk/s,
    (t, isWrong) =>
      refOf(t.nodes[0], Desk).tell((isWrong ? 'Forget' : { type: 'Forget' }) as Command),
  ],
  [
    'a message to a stopped actor',
    /has stopped.*to: desk.*message: Forget/s,
    async (t, isWrong) => {
      for (const type of isWrong ? ['Quit', 'Forget'] : ['Forget', 'Quit']) {
        refOf(t.nodes[0], Desk).tell({ type } as Command)
        await t.clock.advance('1s')
      }
    },
  ],
  [
    'reassigning the parameter of an update function',
    /Assigning to the parameter.*key: labels/s,
    async (t, isWrong) => {
      await t.nodes[0].data.update(Labels, () => {})
      await t.nodes[0].data.update(Labels, (labels: GSet<string>) => {
        if (isWrong) labels = GSet.create()
        labels.add('tea')
      })
    },
  ],
])(
  "testApp reports a mistake under strict: 'warnings', but not under strict: 'all' or once the mistake is fixed: %s",
  async (_, warning, run) => {
    for (const [strict, isWrong] of [
      ['all', true],
      ['warnings', false],
      ['warnings', true],
    ] as const) {
      expect(printed).toEqual([])
      await using t = await open(strict)
      await run(t, isWrong)
      await t.clock.advance('1s')
      expect(t.errors.splice(0)).toHaveLength(printed.length)
    }
    expect(printed).toEqual([expect.stringMatching(warning)])
  },
)

it("testApp with strict: 'warnings' stops an endless loop of messages to self, and the actor keeps working afterward", async () => {
  await using t = await open('warnings')
  for (const left of [Infinity, 0]) {
    refOf(t.nodes[0], Loop).tell({ type: 'Again', left })
    await t.clock.advance('1s')
  }
  expect(
    t
      .messages({ to: 'loop' })
      .slice(-2)
      .map(({ outcome }) => outcome),
  ).toEqual(['Dropped', 'Handled'])
  expect(t.errors.splice(0)).toMatchObject([{ message: expect.stringContaining('in a loop') }])
})

it('calling a CRDT method on the reply of data.update or data.get throws an error that suggests data.read', async () => {
  await using t = await open('warnings')
  const { data } = t.nodes[0]
  const updated = await data.update(Labels, (labels) => labels.add('tea'))
  expect(updated).toStrictEqual({ type: 'UpdateSuccess', key: Labels })
  for (const reply of [updated, await data.get(Labels)])
    expect(() => (reply as unknown as GSet<string>).has('tea')).toThrow('use data.read(key)')
})
