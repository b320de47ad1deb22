// The releases that wrote `fixtures/shapes-1.jsonl`, in their order. Their digests are in that file, so never change them.
import { defineApp, entity, mirror } from 'troupe'

// oxlint-disable-next-line typescript/no-explicit-any -- each release has other fields
export type Any = any

export function shopWith(state: object, hold: object, options: object = {}): Any {
  const wallet = entity('wallet', {
    ...options,
    state,
    collections: { holds: hold },
    indexes: { all: () => [1] },
    mirrors: [mirror('limits', ({ limits }: Any) => ({ day: limits.day }))],
    methods: {
      set(self: Any, next: object, row: object) {
        self.state = next
        self.collection('holds').set('a', row)
      },
      get: async (self: Any) => [self.state, await self.collection('holds').get('a')],
    },
  })
  return defineApp({ name: 'shop', entities: { wallet } })
}

const HOLD = { cents: 0, fee: 3 }
export const RAISED = {
  version: 2,
  storedAs: { balance: 'cents' },
  // oxlint-disable-next-line typescript/no-implied-eval -- the digest covers this text, which no compiler may change
  migrate: new Function('old', 'return { balance: old.balance, limits: old.limits }') as Any,
}

export const RELEASES = [
  shopWith({ cents: 0, legacy: 0, note: '', limits: { day: 0 } }, { cents: 0, tax: 0 }),
  shopWith({ cents: 0, note: '', limits: { day: 0, week: 7 } }, HOLD, {
    retired: ['legacy', 'holds.tax'],
  }),
  shopWith({ balance: 0, limits: { day: 0, week: 9 } }, HOLD, RAISED),
]
