import { mirror } from 'troupe'
import { describe, expect, it } from 'vitest'
import { range } from '../watched-store.ts'
import { type Any, refusalOf, release, run, storedText, storeWith } from './releases.ts'

const sum = (items: Any[], field: string) => items.reduce((total, item) => total + item[field], 0)

function named(n: Record<'cents' | 'limits' | 'day' | 'coupon' | 'holds', string>, storedAs = {}) {
  const Totals = mirror('totals', (state: Any) => state[n.cents])
  async function add(self: Any) {
    const [{ state }, holds] = [self, self.collection(n.holds)]
    state[n.cents]++
    state[n.limits][n.day]++
    state.lines.push({ [n.day]: 1 })
    state.byId.set(state.byId.size, { [n.day]: 1 })
    delete state[n.coupon]
    holds.set('o1', { [n.cents]: ((await holds.get('o1'))?.[n.cents] ?? 0) + 1 })
    self.append('log', { [n.cents]: 1 })
    const entries = await Array.fromAsync(self.stream('log'), ({ entry }: Any) => entry)
    const rows = await Array.fromAsync(holds.entries(), ([, row]: Any) => row)
    const items = [state.lines, [...state.byId.values()], [state[n.limits]]]
    return [
      ...items.map((each) => sum(each, n.day)),
      ...[[state], rows, entries].map((each) => sum(each, n.cents)),
    ]
  }
  const state = {
    [n.cents]: 0,
    [n.limits]: { [n.day]: 0 },
    lines: [],
    byId: new Map(),
    [n.coupon]: 'W',
  }
  const app = release(state, {
    storedAs,
    collections: { [n.holds]: { [n.cents]: 0 } },
    streams: { log: {} },
    indexes: { byCents: (each: Any) => [each[n.cents]] },
    mirrors: [Totals],
    methods: { add },
  })
  return { n, Totals, app }
}

it('storedAs keeps every call right in a canary, a deploy and a rollback, and the store keeps the old names', async () => {
  const v1 = named({
    cents: 'cents',
    limits: 'limits',
    day: 'day',
    coupon: 'coupon',
    holds: 'holds',
  })
  const v2 = named(
    { cents: 'balance', limits: 'caps', day: 'daily', coupon: 'code', holds: 'held' },
    {
      balance: 'cents',
      caps: 'limits',
      'caps.daily': 'day',
      code: 'coupon',
      'lines.*.daily': 'day',
      'byId.*.daily': 'day',
      held: 'holds',
      'held.balance': 'cents',
      'log.balance': 'cents',
    },
  )
  const store = await storeWith()
  await using t = await run(v1.app, { nodes: 2, store })
  const ids = range(8).map((i) => `w${i}`)
  const steps = [
    [v1, []],
    [v2, ['a']],
    [v2, ['b']],
    [v1, undefined],
  ] as const

  for (const [i, [{ n, Totals, app }, nodes]] of steps.entries()) {
    await t.deploy(app, { nodes })
    const { client, data } = t.nodes[0]
    const seen = (await Promise.all(ids.map((id) => client.wallet(id).add()))).flat()
    const found = await Array.fromAsync(
      client.wallet.find('byCents', [i + 1]),
      ({ state }: Any) => state,
    )
    const entries = await Array.fromAsync(
      client.wallet.stream('w0', 'log'),
      ({ entry }: Any) => entry,
    )
    await t.clock.advance('2s')

    seen.push(sum(found, n.cents) / 8, data.read(Totals).get('w0'), sum(entries, n.cents))
    expect(new Set(seen)).toEqual(new Set([i + 1]))
    expect(found.filter((state) => n.coupon in state)).toEqual([])
    for (const id of ids)
      expect(await storedText(store, `wallet|${id}`)).not.toMatch(/balance|caps|daily|"code"/)
  }
})

it('storedAs frees the old name for another field', async () => {
  await using t = await run(release({ cents: 0 }))
  await t.client.wallet('ann').set({ cents: 5000 })

  await t.deploy(
    release({ balance: 0, cents: 7 }, { storedAs: { balance: 'cents', cents: 'cents2' } }),
  )

  expect(await t.client.wallet('ann').get()).toEqual({ balance: 5000, cents: 7 })
})

it('a release is refused if it loses its line of storedAs', async () => {
  await using t = await run(release({ balance: 0 }, { storedAs: { balance: 'cents' } }))

  expect(await refusalOf(t, release({ balance: 0 }))).toContain("storedAs: { balance: 'cents' }")
})

describe('migrate after a rename', () => {
  const storedAs = { balance: 'cents' }
  const state = { balance: 0, first: '' }
  async function renamed() {
    const t = await run(release({ cents: 0, name: '' }))
    await t.client.wallet('ann').set({ cents: 5000, name: 'Ann' })
    await t.deploy(release({ balance: 0, name: '' }, { storedAs }))
    return t
  }

  it.each([
    (old: Any) => ({ balance: old.balance ?? 0, first: old.name }),
    ({ name, ...rest }: Any) => ({ ...state, ...rest, first: name }),
  ])("gets the code's names: %s", async (migrate) => {
    await using t = await renamed()

    await t.deploy(release(state, { storedAs, version: 2, migrate }))

    expect(await t.client.wallet('ann').get()).toEqual({ balance: 5000, first: 'Ann' })
  })

  it.each([
    (old: Any) => ({ balance: old.cents ?? 0, first: old.name }),
    (old: Any) => ({ cents: old.balance, first: old.name }),
  ])('is refused if it uses the stored name: %s', async (migrate) => {
    await using t = await renamed()

    const refusal = await refusalOf(t, release(state, { storedAs, version: 2, migrate }))

    expect(refusal).toContain('migrate uses cents, which the code now calls balance')
  })
})

it.each([
  [{ storedAs: { balance: 'note' } }, 'would store two fields or collections as note'],
  [
    { storedAs: { balance: 'cents', amount: 'cents' } },
    'would store two fields or collections as cents',
  ],
  [{ storedAs: { holds: 'items' } }, 'would store two fields or collections as items'],
  [{ storedAs: { balance: 'money.cents' } }, 'must be the stored name alone'],
  [{ storedAs: { balance: undefined } }, 'must be the stored name alone'],
  [
    { storedAs: { 'items.*': 'x' } },
    "is ambiguous; write 'state/items.*' or 'collections/items.*'",
  ],
  [{ storedAs: { 'state/items.*': 'x' } }, 'must end with the name of a field'],
  [{ storedAs: { 'streams/holds.a': 'x' } }, 'names none of the streams'],
  [{ storedAs: { log: 'journal' } }, 'names a stream'],
  [{ storedAs: ['balance'] }, 'storedAs must map'],
  [{ retired: ['note'] }, 'retired lists note, which the type declares'],
  [{ retired: ['holds'] }, 'retired lists holds, which the type declares'],
  [{ retired: 'legacy' }, 'retired must list names'],
  [{ retired: ['ref: string'] }, 'a kind belongs in accepts'],
  [{ accepts: ['ref'] }, 'accepts must list fields with their stored kind'],
])('entity() refuses %j', (options, problem) => {
  const parts = { collections: { items: {}, holds: {} }, streams: { log: {} }, ...options }

  expect(() => release({ balance: 0, note: '', items: [] }, parts)).toThrow(problem)
})
