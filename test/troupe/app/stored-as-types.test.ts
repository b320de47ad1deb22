import { entity, mirror, type Mirror } from 'troupe'
import { describe, expectTypeOf, it } from 'vitest'

interface Tree {
  title: string
  children: Tree[]
}

const parts = {
  state: {
    balance: 0,
    at: new Date(0),
    limits: {} as { daily?: number } | null,
    lines: [] as readonly { quantity: number }[],
    seen: new Set<{ id: string }>(),
    bySku: new Map<string, { left: number }>(),
    byUser: {} as Record<string, { votes: number }>,
    payment: { last4: '' } as { last4: string } | { iban: string },
    tree: { title: '', children: [] } as Tree,
    extra: undefined as unknown,
    both: 0,
  },
  collections: { holds: { amount: 0 }, both: { n: 0 } },
  streams: { log: {} as { text: string } },
  methods: {},
}

describe('the keys of storedAs', () => {
  it('may be any path of the state, rows and entries', () => {
    entity('wallet', {
      ...parts,
      storedAs: {
        balance: 'cents',
        'limits.daily': 'a',
        'lines.*.quantity': 'a',
        'seen.*.id': 'a',
        'bySku.*.left': 'a',
        'byUser.*.votes': 'a',
        'payment.iban': 'a',
        'tree.children.*.children.*.children.*.children.*.title': 'a',
        'extra.any.path': 'a',
        holds: 'deposits',
        'holds.amount': 'a',
        'log.text': 'a',
        'state/both': 'a',
        'collections/both': 'a',
        'collections/both.n': 'a',
        'streams/log.text': 'a',
      },
    })
  })

  it('do not compile if the types lack them', () => {
    const define = () =>
      entity('wallet', {
        ...parts,
        storedAs: {
          balance: 'cents',
          // @ts-expect-error the two names are swapped
          cents: 'balance',
          // @ts-expect-error no such field
          'limits.weekly': 'a',
          // @ts-expect-error the step to the items is missing
          'lines.quantity': 'a',
          // @ts-expect-error not a field
          'lines.*': 'a',
          // @ts-expect-error not stored
          'lines.length': 'a',
          // @ts-expect-error not stored
          'at.getTime': 'a',
          // @ts-expect-error no such field
          'tree.children.*.name': 'a',
          // @ts-expect-error no such field
          'holds.cents': 'a',
          // @ts-expect-error a stream cannot be renamed
          log: 'a',
          // @ts-expect-error a stream cannot be renamed
          'streams/log': 'a',
          // @ts-expect-error not in the state
          'state/holds': 'a',
          // @ts-expect-error not a name
          at: 1,
        },
      })
    expectTypeOf(define).toBeFunction()
  })

  it('leave the inferred types as they are, also in a generic function', () => {
    const box = <T>(item: T) =>
      entity('box', {
        storedAs: { item: 'content' },
        state: { item },
        methods: { get: (self) => self.state.item },
      })
    const numbers = box(Number(1))
    expectTypeOf<NonNullable<(typeof numbers)['~shape']>['state']>().toEqualTypeOf<{
      item: number
    }>()
  })
})

it('the Shape of an entity type has its collections and mirrors', () => {
  const lot = entity('lot', {
    state: { cents: 0 },
    collections: { bids: { cents: 0 } },
    mirrors: [
      mirror('prices', (state: { cents: number }) => state.cents),
      mirror('ids', (_, id) => id),
    ],
    methods: {},
  })
  type Shape = NonNullable<(typeof lot)['~shape']>
  expectTypeOf<Shape['collections']>().toEqualTypeOf<{ bids: { cents: number } }>()
  expectTypeOf<Shape['mirrors'][0]>().toEqualTypeOf<Mirror<{ cents: number }, number>>()
})
