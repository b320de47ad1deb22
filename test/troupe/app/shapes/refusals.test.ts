import { entity, mirror } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { complaints, range } from '../watched-store.ts'
import {
  type Any,
  failInSetup,
  refusalOf,
  release,
  run,
  storedText,
  storeWith,
} from './releases.ts'

describe('a release with an undeclared change', () => {
  const state = { cents: 0, limits: { day: 0 }, note: '' }
  const { cents: _cents, ...others } = state
  const collections = { holds: { cents: 0 } }

  it.each<[string, Any, Any, string]>([
    [
      'a renamed field',
      { ...others, balance: 0 },
      {},
      "wallet: cents is gone, and balance is new. If it was renamed, add storedAs: { balance: 'cents' }. If its values are no longer needed, add retired: ['cents'].",
    ],
    [
      'a renamed nested field',
      { ...state, limits: { daily: 0 } },
      {},
      "storedAs: { 'limits.daily': 'day' }",
    ],
    [
      'a renamed object',
      { cents: 0, note: '', caps: { day: 0 } },
      {},
      "storedAs: { caps: 'limits' }",
    ],
    [
      'a field that is renamed inside a renamed object',
      { cents: 0, note: '', caps: { daily: 0 } },
      { storedAs: { caps: 'limits' } },
      "caps.day is gone, and caps.daily is new. If it was renamed, add storedAs: { 'caps.daily': 'day' }",
    ],
    [
      'a misspelled stored name',
      { ...others, balance: 0 },
      { storedAs: { balance: 'cent' } },
      "storedAs: { balance: 'cents' }",
    ],
    [
      'a moved field',
      { ...others, money: { cents: 0 } },
      {},
      'cents is gone, and money.cents is new. If it has moved',
    ],
    [
      'another kind',
      { ...state, note: 0 },
      {},
      "note is stored as string, and declared as number. Convert it with version and migrate. If the code handles the stored values, add accepts: ['note: string']",
    ],
    [
      'a renamed field of rows',
      state,
      { collections: { holds: { amount: 0 } } },
      "storedAs: { 'holds.amount': 'cents' }",
    ],
    [
      'a renamed collection',
      state,
      { collections: { held: { cents: 0 } } },
      "storedAs: { held: 'holds' }",
    ],
    [
      'a field that has become a collection',
      others,
      { collections: { ...collections, cents: {} } },
      "retired: ['state/cents']",
    ],
    ['a renamed type', state, { name: 'purse' }, "keep entity('wallet', …)"],
  ])('is refused for %s, and the running release goes on', async (_name, next, parts, text) => {
    await using t = await run(release(state, { collections }))
    await t.client.wallet('ann').set({ cents: 5000 })
    const { system } = t.nodes[0]

    expect(await refusalOf(t, release(next, { collections, ...parts }))).toContain(text)
    expect(t.nodes[0].system).toBe(system)
    expect(await t.client.wallet('ann').get()).toMatchObject({ cents: 5000 })
  })

  it.each([
    [
      'two fields are new',
      { cents: 0 },
      { points: 0, balance: 0 },
      'cents is gone, and points, balance are new',
    ],
    [
      'two fields are gone',
      { cents: 0, points: 0 },
      { balance: 0 },
      'points is gone, and balance is new',
    ],
    [
      'the new field has another kind',
      { cents: 0 },
      { name: '' },
      'cents is gone, and name is new',
    ],
  ])('gets no line to paste if %s', async (_name, before, after, text) => {
    await using t = await run(release(before))

    const refusal = await refusalOf(t, release(after))

    expect(refusal).toContain(text)
    expect(refusal).not.toContain('storedAs: {')
  })

  it('is refused if it renames a field that a canary of its version has stored', async () => {
    await using t = await run(release({ euros: 0 }), { nodes: 2 })
    const second = (field: string) =>
      release(
        { [field]: 0 },
        {
          version: 2,
          migrate: ({ euros }: Any) => ({ [field]: euros * 100 }),
          storedAs: { other: `of-${field}` },
        },
      )
    await t.deploy(second('cents'), { nodes: ['b'] })

    expect(await refusalOf(t, second('balance'))).toContain("storedAs: { balance: 'cents' }")
  })

  it('is refused at its start if no node runs', async () => {
    const store = await storeWith()
    await (await run(release({ cents: 0 }), { store })).stop()

    await expect(run(release({ balance: 0 }), { store })).rejects.toThrow('cents is gone')
  })

  it.each(['failed', 'canary'])(
    'is still refused after a %s pod that lacked the old field, or had the new one',
    async (pod) => {
      for (const between of [{ name: '' }, { name: '', cents: 0, balance: 0 }]) {
        const store = await storeWith()
        await using t = await run(release({ name: '', cents: 0 }), { store, nodes: 2 })
        if (pod === 'failed') await failInSetup(release(between), store)
        else await t.deploy(release(between), { nodes: ['b'] }).then(() => t.nodes[1].leave())
        await t.clock.advance('10s')

        expect(await refusalOf(t, release({ name: '', balance: 0 }))).toContain(
          "{ balance: 'cents' }",
        )
      }
    },
  )
})

describe('a name that was given up', () => {
  it('is refused when it returns, and starts afresh with the line of the message', async () => {
    await using t = await run(release({ n: 0, streak: 0 }, { collections: { holds: {} } }))
    await t.client.wallet('ann').set({ streak: 9 })
    await t.client.wallet('ann').put('holds', 1)
    await t.deploy(release({ n: 0 }))
    const next = (storedAs: object) =>
      release({ n: 0, streak: 1, level: 0 }, { collections: { holds: {} }, storedAs })

    const refusal = await refusalOf(t, next({}))
    const { wallet } = await t.deploy(next({ streak: 'streak2', holds: 'holds2' }))

    expect(refusal).toContain("To start afresh, add storedAs: { streak: 'streak2' }")
    expect(refusal).toContain("To start afresh, add storedAs: { holds: 'holds2' }")
    expect(await wallet('ann').get()).toMatchObject({ streak: 1 })
    expect(await wallet('ann').row('holds')).toBeUndefined()
  })

  it.each([
    ['nodes with two roles', { nodes: 4, roles: { api: ['a', 'b'], worker: ['c', 'd'] } }, 0],
    ['a rollback and a second deploy', {}, 1],
  ])('is given up after a deploy on %s', async (_name, options, rollbacks) => {
    const [first, second] = [release({ n: 0, streak: 0 }), release({ n: 0 })]
    await using t = await run(first, options)
    for (const app of [second, first, second].slice(0, 1 + 2 * rollbacks)) await t.deploy(app)

    expect(await refusalOf(t, release({ n: 0, streak: 0, email: '' }))).toContain(
      'streak was given up',
    )
    expect(await refusalOf(t, release({ n: 0, email: '' }))).toBeUndefined()
  })

  it('stays given up after the restart of an old node, and after a failed pod of the next version', async () => {
    const store = await storeWith()
    const [first, raised] = [
      { n: 0, streak: 0 },
      { version: 2, migrate: (state: Any) => state },
    ]
    await using t = await run(release(first), { store })
    await failInSetup(release(first, raised), store)
    await t.deploy(release({ n: 0 }))
    await failInSetup(release(first), store)

    expect(await refusalOf(t, release({ ...first, more: 0 }, raised))).toContain(
      'streak was given up',
    )
    expect(await refusalOf(t, release({ n: 0, more: 0 }, raised))).toBeUndefined()
  })

  it('is refused if it returns in a new version whose migrate passes the old values on', async () => {
    await using t = await run(release({ n: 0, streak: 0 }))
    await t.client.wallet('ann').set({ streak: 9 })
    await t.deploy(release({ n: 0 }))
    const next = (migrate: Any) => release({ n: 0, streak: 0 }, { version: 2, migrate })

    expect(
      await refusalOf(
        t,
        next((old: Any) => old),
      ),
    ).toContain('streak was given up')
    await t.deploy(next(({ streak: _streak, ...rest }: Any) => ({ ...rest, streak: 0 })))
    expect(await t.client.wallet('ann').get()).toEqual({ n: 0, streak: 0 })
  })
})

it('a release that declares its removals and a changed kind starts, and so does the next one without those lines', async () => {
  const coupon = entity('coupon', { state: { n: 0 }, methods: { add: (self) => ++self.state.n } })
  const first = release({ cents: 0, legacy: 1, ref: '' }, { collections: { holds: {} } })
  await using t = await run({ ...first, entities: { ...first.entities, coupon } })
  await Promise.all([t.client.wallet('ann').set({ cents: 5 }), t.client.coupon('c').add()])
  const declared = { retired: ['legacy', 'holds'], accepts: ['ref: string'] }

  await t.deploy(release({ cents: 0, points: 0, ref: 0 }, declared, { retired: ['coupon'] }))
  const { wallet } = await t.deploy(release({ cents: 0, points: 0, ref: 0, level: 1 }))

  expect(await wallet('ann').get()).toEqual({ cents: 5, legacy: 1, ref: '', points: 0, level: 1 })
})

it('harmless changes and their rollbacks deploy without a word', async () => {
  const steps = [
    { state: { cents: 0, legacy: 1, owner: null, labels: {} }, collections: { holds: {} } },
    { state: { labels: {}, owner: 'nobody', legacy: 2, cents: 0 } },
    { state: { cents: 0, owner: 'nobody', labels: {} } },
    { state: { cents: 0, owner: 'nobody', labels: { inbox: 1 }, points: 0 } },
    { collections: { holds: { cents: 0 } } },
    { collections: { holds: {} }, streams: { log: new URL('file:///unused') } },
    { collections: { holds: { cents: 0, fee: 0 } } },
  ]
  const apps = steps.map((_, i) => {
    const { state, ...parts } = Object.assign({}, ...steps.slice(0, i + 1))
    const Totals = mirror('totals', ({ cents, owner }: Any) => ({ cents: cents * i, owner }))
    return release(state, { ...parts, mirrors: [Totals] })
  })
  await using t: Any = await testApp(apps[0], { nodes: 1 })
  await t.client.wallet('ann').set({ cents: 5 })

  for (const app of [...apps.slice(1), ...apps.toReversed().slice(1), apps.at(-1)])
    await t.deploy(app)

  expect(await t.client.wallet('ann').get()).toMatchObject({ cents: 5 })
})

it('nodes with other roles may declare other types', async () => {
  const store = await storeWith()
  for (const [name, role] of [
    ['wallet', 'api'],
    ['report', 'reports'],
    ['wallet', 'api'],
  ]) {
    const settings = { cluster: { roles: [role] } }
    await using t = await run(release({ n: 0 }, { name }, { settings }), { store })
    await expect(t.client.wallet('a').set({ n: 1 })).resolves.toBeUndefined()
  }
})

it('an app is refused if it removes its last type that has entities', async () => {
  await using t = await run(release({ n: 0 }))
  await t.client.wallet('ann').set({ n: 1 })

  expect(await refusalOf(t, { name: 'shop', entities: {} })).toContain("retired: ['wallet']")
})

describe('a handler that is gone', () => {
  const fail = () => JSON.parse('not yet')
  function withHandlers(kind: string, names: string[], retired: string[] = []) {
    const table = (handler: unknown) => Object.fromEntries(names.map((name) => [name, handler]))
    const begin = (self: Any) => {
      if (kind === 'reminder') self.remind(names[0], '90d')
      else if (kind === 'task') self.start(names[0])
      else self.send('wallet', 'bob')[names[0]!]()
    }
    const parts = { reminder: { reminders: table(fail) }, task: { tasks: table({ run: fail }) } }[
      kind
    ]
    return release(
      {},
      { ...parts, retired, methods: { begin, ...(kind === 'send' && table(fail)) } },
    )
  }

  it.each(['reminder', 'task', 'send'])(
    'is refused while its %s is pending, unless it is retired',
    async (kind) => {
      await using t = await run(withHandlers(kind, ['late']))
      await t.client.wallet('ann').begin()

      expect(await refusalOf(t, withHandlers(kind, ['fee']))).toContain(
        `the ${kind} late is pending`,
      )
      expect(await refusalOf(t, withHandlers(kind, ['fee', 'late']))).toBeUndefined()
      expect(await refusalOf(t, withHandlers(kind, ['fee'], ['late']))).toBeUndefined()
    },
  )

  it('needs no word without pending work, or in a rollback', async () => {
    await using t = await run(withHandlers('reminder', ['late']))

    await (await t.deploy(withHandlers('reminder', ['fee']))).wallet('ann').begin()

    expect(await refusalOf(t, withHandlers('reminder', ['late']))).toBeUndefined()
  })
})

it.each([
  ['every state', (entry: object) => entry],
  ['open lots only', (entry: object, isOpen: boolean) => (isOpen ? entry : undefined)],
])(
  'a mirror with an entry for %s needs a new name when the fields of that entry change',
  async (_name, filter) => {
    const lot = (name: string, entryOf: (state: Any) => object) => {
      const Prices = mirror(name, (state: Any) => filter(entryOf(state), state.isOpen))
      return release({ cents: 0, shipping: 5, isOpen: false }, { mirrors: [Prices] })
    }
    await using t = await run(lot('prices', ({ cents }) => ({ cents })))
    const wider = ({ cents, shipping }: Any) => ({ cents, shipping })

    expect(await refusalOf(t, lot('prices', wider))).toContain("mirror('prices-2', …)")
    expect(await refusalOf(t, lot('prices-2', wider))).toBeUndefined()
  },
)

describe('a lower version', () => {
  const v1 = release({ n: 0 })
  const v2 = release({ n: 0 }, { version: 2, migrate: (state: Any) => state })
  const write = (client: Any) =>
    Promise.allSettled(range(30).map((i) => client.wallet(`w${i}`).set({ n: 1 })))

  it('is refused, also as a hotfix, while every node runs the higher one', async () => {
    await using t = await run(v1, { nodes: 2 })
    await write(await t.deploy(v2))

    for (const lower of [v1, release({ n: 0, phone: '' })])
      expect(await refusalOf(t, lower)).toContain('the running nodes have version 2')
  })

  it('starts to end a canary, and before the higher one has stored anything', async () => {
    await using t = await run(v1, { nodes: 2 })
    await t.deploy(v2)
    expect(await refusalOf(t, v1)).toBeUndefined()

    await write(await t.deploy(v2, { nodes: ['a'] }))
    expect(await refusalOf(t, v1)).toBeUndefined()
  })
})

describe('the record of shapes', () => {
  it('is not needed by a custom store that rejects its id', async () => {
    const inner = await storeWith()
    const load: typeof inner.load = (id, ...rest) =>
      id.startsWith('wallet|')
        ? inner.load(id, ...rest)
        : Promise.reject(new Error('unknown table'))
    const store = new Proxy(inner, {
      get: (target: Any, key) =>
        key === 'load' ? load : (target[key]?.bind?.(target) ?? target[key]),
    })
    const { logger, phrases } = complaints()
    await using t = await run(release({ cents: 0 }), { store, logger })
    await t.client.wallet('ann').set({ cents: 5 })

    const { wallet } = await t.deploy(release({ cents: 0, points: 1 }))

    expect(await wallet('ann').get()).toEqual({ cents: 5, points: 1 })
    expect(phrases).toContainEqual(expect.stringContaining('rejects the record of shapes'))
  })

  it('is waited for if a custom store that has it fails for a while', async () => {
    const store = await storeWith()
    await (await run(release({ cents: 0 }), { store })).stop()
    const load = store.load.bind(store)
    let failures = 12
    store.load = (id, ...rest) =>
      id.startsWith('$') && failures-- > 0 ? Promise.reject(new Error('down')) : load(id, ...rest)

    await expect(run(release({ balance: 0 }), { store })).rejects.toThrow('cents is gone')
  })

  it('takes a large object of the initial state for a dictionary', async () => {
    const store = await storeWith()
    const table = (count: number, value: object) =>
      Object.fromEntries(range(count).map((i) => [i, value]))
    await using _ = await run(release({ seats: table(50, table(100, { cents: 0 })) }), { store })

    expect(await storedText(store, '$troupe|shapes')).not.toContain('.seats.')
  })

  it.each([
    ['is damaged', '{"format', 'cannot be read'],
    ['has a later format', '{"format":2}', 'its format is 2'],
  ])('refuses a start if it %s', async (_name, text, problem) => {
    const store = await storeWith()
    const head = { id: '$troupe|shapes', epoch: 0, after: 0, forgetUpTo: 0, tags: [], events: [] }
    await store.write({ ...head, state: { bytes: Buffer.from(text), version: 1 } })

    await expect(run(release({ cents: 0 }), { store })).rejects.toThrow(problem)
  })

  it('is not written again by the restart of an unchanged app, whose initial values may be computed', async () => {
    const store = await storeWith()
    await using t = await run(release({ since: 1 }), { store, nodes: 2 })
    await t.clock.advance('2s')
    const { revision } = await store.peek!('$troupe|shapes')

    await t.deploy(release({ since: 2 }))

    expect(await store.peek!('$troupe|shapes')).toMatchObject({ revision })
  })
})
