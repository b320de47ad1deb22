import { describe, expect, it } from 'vitest'
import { range } from '../watched-store.ts'
import { type Any, failInSetup, refusalOf, release, run, storeWith } from './releases.ts'

describe('a wrong migrate', () => {
  const state = { cents: 0, lines: [], limits: { day: 0, week: 0 } }
  const renamed = { balance: 0, lines: [], limits: state.limits }

  it.each<[string, Any, (old: Any) => Any]>([
    [
      'never reads cents, and gives every entity the same cents',
      state,
      (old) => ({ ...old, cents: old.cent ?? 0 }),
    ],
    [
      'never reads cents, and gives every entity the same balance',
      renamed,
      ({ cent = 0, lines, limits }) => ({ balance: cent, lines, limits }),
    ],
    [
      'never reads limits.day',
      state,
      (old) => ({ ...old, limits: { day: old.limits.daily ?? 0, week: old.limits.week } }),
    ],
    ['never reads cents', state, (old) => ({ ...old, ...state })],
    ['never reads lines', state, ({ cents, limits }) => ({ ...state, cents, limits })],
    [
      'always leaves balance undefined',
      renamed,
      ({ cent, lines, limits }) => ({ balance: cent, lines, limits }),
    ],
    ['always leaves lines undefined', state, ({ cents, limits }) => ({ cents, limits })],
    ["storedAs: { balance: 'cents' }", renamed, (old) => old],
    ['cents is stored as number, and declared as string', { ...state, cents: '' }, (old) => old],
    [
      'does not keep cents, and does not return the new field balance',
      renamed,
      ({ cents: _cents, ...rest }) => rest,
    ],
    ['does not keep cents', renamed, ({ cents, ...rest }) => ({ ...rest, balanse: cents })],
    [
      'does not keep cents, and does not return the new field balance',
      { ...renamed, isFunded: false },
      (old) => ({ ...old, isFunded: old.cents > 7 }),
    ],
    [
      'settings.limits.day is gone, and settings.limits.daily is new',
      { cents: 0, lines: [], settings: { limits: { daily: 0, week: 0 } } },
      ({ limits, ...rest }) => ({ ...rest, settings: { limits } }),
    ],
    ['migrate returned a promise', state, () => Promise.reject(new Error('late'))],
    ['would hold NaN at cents', state, (old) => ({ ...old, cents: old.euros * 100 })],
    [
      'fails on most stored entities',
      state,
      (old) => ({ ...old, lines: old.lines.map((line: Any) => line.price.toFixed()) }),
    ],
  ])('is refused with "%s"', async (text, after, migrate) => {
    await using t = await run(release(state))
    for (const id of ['ann', 'bob'])
      await t.client.wallet(id).set({ cents: 5000, lines: [{ cents: 1 }] })

    expect(await refusalOf(t, release(after, { version: 2, migrate }))).toContain(text)
  })

  it.each([0, 210])(
    'is refused if it forgets a version that is still stored, behind %i newer entities',
    async (count) => {
      await using t = await run(release({ euros: 0 }))
      await t.client.wallet('zoe').set({ euros: 50 })
      const { wallet } = await t.deploy(
        release(
          { cents: 0 },
          { version: 2, migrate: ({ euros }: Any) => ({ cents: euros * 100 }) },
        ),
      )
      await Promise.all(range(count).map((i) => wallet(`c${i}`).set({ cents: i + 1 })))
      const third = (migrate: Any) => release({ money: { cents: 0 } }, { version: 3, migrate })

      expect(
        await refusalOf(
          t,
          third(({ cents }: Any) => ({ money: { cents } })),
        ),
      ).toContain('version 1')
      expect(
        await refusalOf(
          t,
          third(({ cents = 0 }) => ({ money: { cents } })),
        ),
      ).toContain('version 1')
      await t.deploy(
        third((old: Any, from: number) => ({
          money: { cents: from === 1 ? old.euros * 100 : old.cents },
        })),
      )
      expect(await t.client.wallet('zoe').get()).toEqual({ money: { cents: 5000 } })
    },
  )

  it.each([
    ['two versions', (state: Any) => ({ n: state.missing.n })],
    [
      'an old version',
      (state: Any, from: number) => (from === 1 ? JSON.parse('version 1 is gone') : state),
    ],
  ])('is refused if it fails on each entity of %s', async (_name, migrate) => {
    await using t = await run(release({ n: 0 }))
    for (const id of 'abc') await t.client.wallet(id).set({ n: 1 })
    await t.deploy(release({ n: 0 }, { version: 2, migrate: (state: Any) => state }))
    for (const id of 'def') await t.client.wallet(id).set({ n: 1 })

    expect(await refusalOf(t, release({ n: 0 }, { version: 3, migrate }))).toContain(
      'for version 1, migrate fails',
    )
  })

  it.each([{ cents: 0 }, { cents: 0, coupon: undefined }])(
    'is refused if it drops an optional field that entities have: %j',
    async (fields) => {
      await using t = await run(release(fields))
      await t.client.wallet('ann').set({ coupon: 'W' })
      const raised = (migrate: Any) => release(fields, { version: 2, migrate })

      expect(
        await refusalOf(
          t,
          raised(({ cents }: Any) => ({ cents })),
        ),
      ).toContain('migrate drops coupon')
      expect(
        await refusalOf(
          t,
          raised(({ cents, coupon: _coupon }: Any) => ({ cents })),
        ),
      ).toBeUndefined()
    },
  )

  it('is not excused by a line of retired', async () => {
    await using t = await run(release({ euros: 0 }))
    await t.client.wallet('ann').set({ euros: 1 })
    const migrate = (old: Any) => ({ ...old, cents: (old.euro ?? 0) * 100 })

    const refusal = await refusalOf(
      t,
      release({ cents: 0 }, { version: 2, migrate, retired: ['euros'] }),
    )

    expect(refusal).toContain('migrate never reads euros')
  })

  it('is refused if it has lost the step of the version before, or applies it twice', async () => {
    await using t = await run(release({ price: 0, id: '' }))
    await t.client.wallet('idle').set({ price: 5 })
    const step = (old: Any) => ({ price: old.price * 100, id: old.id + Math.random() })
    await t.deploy(release({ price: 0, id: '' }, { version: 2, migrate: step }))
    const third = (migrate: Any, accepts: string[] = []) =>
      release({ price: 0, id: '' }, { version: 3, migrate, accepts })
    const corrected = (old: Any, from: number) =>
      from < 2 ? { ...step(old), price: old.price * 10 } : old

    for (const migrate of [(old: Any) => old, step, corrected])
      expect(await refusalOf(t, third(migrate))).toContain('migrate gives another price')
    await t.deploy(
      third((old: Any, from: number) => (from < 2 ? step(old) : old)),
      { nodes: [] },
    )
    await t.deploy(third(corrected, ['price: corrected']))
    expect(await t.client.wallet('idle').get()).toMatchObject({ price: 50 })
  })

  it('is refused if the store is down during its trial, until the store is back', async () => {
    const store = await storeWith({ a: { n: 1 }, b: { n: 2 } })
    await using t = await run(release({ n: 0 }), { store })
    const peek = store.peek!.bind(store)
    let failures = 6
    store.peek = (...args) => (failures-- > 0 ? Promise.reject(new Error('down')) : peek(...args))

    const refusal = await refusalOf(
      t,
      release({ n: 0 }, { version: 2, migrate: (old: Any) => old.m.n }),
    )

    expect(refusal).toContain('migrate fails on most')
  })

  it('is refused after a pod with the same fields and a right one has failed', async () => {
    const store = await storeWith()
    await using t = await run(release({ cents: 0 }), { store })
    await t.client.wallet('ann').set({ cents: 5000 })
    const second = (migrate: Any) => release({ balance: 0 }, { version: 2, migrate })
    await failInSetup(
      second(({ cents }: Any) => ({ balance: cents })),
      store,
    )

    expect(
      await refusalOf(
        t,
        second(({ cent }: Any) => ({ balance: cent })),
      ),
    ).toContain('balance undefined')
  })
})

describe('a right migrate', () => {
  it.each<[string, Any, Any, Any, (old: Any) => Any, Any]>([
    [
      'converts a kind',
      { at: '' },
      { at: '1970-01-02' },
      { at: 0 },
      ({ at }) => ({ at: Date.parse(at) || 0 }),
      { at: 86_400_000 },
    ],
    [
      'normalizes',
      { kind: 'other' },
      { kind: 'misc' },
      { kind: 'other' },
      (old) => ({ kind: old.kind === 'tools' ? old.kind : 'other' }),
      { kind: 'other' },
    ],
    [
      'looks up',
      { status: 'new' },
      { status: 'paid' },
      { step: 0 },
      ({ status }) => ({ step: ({ new: 0, paid: 1 } as Any)[status] }),
      { step: 1 },
    ],
    [
      'splits',
      { name: '' },
      { name: 'A B' },
      { a: '', b: '' },
      ({ name }) => ({ a: name.split(' ')[0], b: name.split(' ')[1] }),
      { a: 'A', b: 'B' },
    ],
    [
      'throws for the initial state',
      { site: '' },
      { site: 'https://a.example/x' },
      { host: '' },
      ({ site }) => ({ host: new URL(site).host }),
      { host: 'a.example' },
    ],
    [
      'resets a field that it names',
      { n: 0, streak: 0 },
      { n: 1, streak: 9 },
      { n: 0, streak: 0 },
      ({ streak: _streak, ...rest }) => ({ ...rest, streak: 0 }),
      { n: 1, streak: 0 },
    ],
    [
      'wraps the state',
      { a: 0 },
      { a: 9 },
      { all: { a: 0 }, c: 0 },
      (all) => ({ all, c: 0 }),
      { all: { a: 9 }, c: 0 },
    ],
    [
      'drops a field',
      { n: 0, legacy: 0 },
      { n: 1, legacy: 9 },
      { n: 0 },
      ({ n }) => ({ n }),
      { n: 1 },
    ],
    [
      'changes its argument',
      { n: 0 },
      { n: 1 },
      { n: 0, level: 0 },
      (old) => Object.assign(old, { n: old.n * 2, level: 0 }),
      { n: 2, level: 0 },
    ],
    [
      'leaves a converted field behind, beside a new one',
      { euros: 0 },
      { euros: 2 },
      { cents: 0, points: 0 },
      (old) => ({ ...old, cents: old.euros * 100 }),
      { euros: 2, cents: 200, points: 0 },
    ],
    [
      'moves an optional field with its object',
      { to: { a: 0 } },
      { to: { a: 1, flat: 2 } },
      { to: { home: { a: 0 } } },
      ({ to }) => ({ to: { home: to } }),
      { to: { home: { a: 1, flat: 2 } } },
    ],
    [
      'keeps only the keys of a dictionary',
      { votes: {} },
      { votes: { ann: 1 } },
      { votes: { voters: [] } },
      ({ votes }) => ({ votes: { voters: Object.keys(votes) } }),
      { votes: { voters: ['ann'] } },
    ],
    ['converts a state without fields', 0, 2, { n: 0 }, (n) => ({ n }), { n: 2 }],
  ])('deploys if it %s', async (_name, before, stored, after, migrate, expected) => {
    await using t = await run(release(before))
    await t.client.wallet('ann').replace(stored)

    await t.deploy(release(after, { version: 2, migrate }))

    expect(await t.client.wallet('ann').get()).toEqual(expected)
  })

  it.each([3, 210])(
    'may end the step of a version that none of %i entities has any more',
    async (count) => {
      await using t = await run(release({ euros: 0 }))
      const setAll = (fields: object) =>
        Promise.all(range(count).map((i) => t.client.wallet(`w${i}`).set(fields)))
      await setAll({ euros: 50 })
      await t.deploy(
        release(
          { cents: 0 },
          { version: 2, migrate: ({ euros }: Any) => ({ cents: euros * 100 }) },
        ),
      )
      await setAll({ cents: 1 })
      const migrate = ({ cents }: Any, from: number) =>
        count > 3 && from === 1 ? JSON.parse('version 1 is gone') : { balance: cents }

      expect(await refusalOf(t, release({ balance: 0 }, { version: 3, migrate }))).toBeUndefined()
    },
  )

  it('may keep a step that uses the time or chance', async () => {
    await using t = await run(release({ isPaid: false }))
    await t.client.wallet('idle').set({ isPaid: true })
    const migrate = (old: Any, from: number) =>
      from > 1
        ? old
        : { paidAt: old.isPaid ? new Date() : null, group: Math.random() < 0.5 ? 'a' : 'b' }
    await t.deploy(release({ paidAt: null, group: '' }, { version: 2, migrate }))

    expect(
      await refusalOf(t, release({ paidAt: null, group: '' }, { version: 3, migrate })),
    ).toBeUndefined()
  })

  it('lets a later release of its version remove a field', async () => {
    await using t = await run(release({ n: 0, old: 0 }))
    await t.client.wallet('idle').set({ old: 1 })
    const raised = { version: 2, migrate: (state: Any) => state }
    await t.deploy(release({ n: 0, old: 0, extra: 0 }, raised))

    expect(
      await refusalOf(t, release({ m: 0, extra: 0 }, { ...raised, storedAs: { m: 'n' } })),
    ).toBeUndefined()
  })

  it('may add a field after an earlier one has dropped another', async () => {
    await using t = await run(release({ cents: 0, legacy: 0 }))
    await t.client.wallet('ann').set({ cents: 5 })
    await t.deploy(release({ cents: 0 }, { version: 2, migrate: ({ cents }: Any) => ({ cents }) }))
    const migrate = ({ cents }: Any) => ({ cents, points: 0 })

    expect(
      await refusalOf(t, release({ cents: 0, points: 0 }, { version: 3, migrate })),
    ).toBeUndefined()
  })

  it.each([
    ['is no record', '{"troupe'],
    ['makes it throw', { name: null }],
    ['makes it loop', { name: 'endless' }],
  ])(
    'is not blocked by one entity that %s, and reads only the first entities',
    async (_name, damaged) => {
      const healthy = range(1_000).map((i) => [`u${i}`, { name: `Ann ${i}` }])
      const store = await storeWith({ a: damaged, ...Object.fromEntries(healthy) })
      await using t = await run(release({ name: '' }), { store })
      let reads = 0
      const peek = store.peek!.bind(store)
      store.peek = (...args) => (reads++, peek(...args))
      function migrate({ name }: Any) {
        // oxlint-disable-next-line no-unmodified-loop-condition -- the function must never return
        while (name === 'endless');
        return { first: name.trim() }
      }

      expect(await refusalOf(t, release({ first: '' }, { version: 2, migrate }))).toBeUndefined()
      expect(reads).toBe(200)
    },
  )
})
