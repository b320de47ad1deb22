/** The bank's rules for runs of one call: a key keeps its first outcome, and a retry gets the same UUIDs. */
import assert from 'node:assert/strict'
import { type Client, entity, type Self, UserError } from 'troupe'

/** The `self.uuid()` of each run, by the call, send or reminder that ran. Clear it before each seed. */
export const uuids: Map<string, string[]> = new Map()

export function noteUuid(self: Pick<Self<unknown>, 'uuid'>, work: string): void {
  uuids.getOrInsert(work, []).push(self.uuid())
}

/** Returns how many calls, sends and reminders ran more than once. */
export function checkUuids(): number {
  for (const [work, runs] of uuids)
    assert.equal(new Set(runs).size, 1, `the runs of ${work} got different UUIDs`)
  assert.equal(new Set([...uuids.values()].flat()).size, uuids.size, 'two calls got the same UUID')
  return [...uuids.values()].filter((runs) => runs.length > 1).length
}

const purse = entity('purse', {
  state: 0,
  methods: { add: (self, cents: number) => (self.state += cents) },
})

const shop = entity('shop', {
  state: {},
  methods: {
    /** Changes nothing, and has another result in each run. */
    quote: (self, key: string) => (noteUuid(self, key), String(self.now())),
    async buy(self, key: string, opensAt: number) {
      noteUuid(self, key)
      await self.call(purse, key).add(-1)
      if (self.now() >= opensAt) return 'bought'
      await self.call(purse, key).add(1)
      throw new UserError('CLOSED')
    },
  },
})

export const shopEntities = { purse, shop }

/** Makes a keyed call through each client in turn, and checks that all known outcomes are the first one. */
export async function repeatCall(
  clients: readonly (() => Client<typeof shopEntities>)[],
  method: 'quote' | 'buy',
  key: string,
  pauseMs: number,
): Promise<void> {
  const opensAt = Date.now() + pauseMs
  const outcomes = new Set<string>()
  for (const client of clients) {
    const handle = client().shop(key.slice(-1), { idempotencyKey: key })
    await (method === 'quote' ? handle.quote(key) : handle.buy(key, opensAt)).then(
      (result) => outcomes.add(result),
      ({ code }: UserError) => {
        assert.match(code, /^(CLOSED|NODE_STOPPED|CALL_TIMED_OUT|METHOD_TIMED_OUT)$/)
        if (code === 'CLOSED') outcomes.add(code)
      },
    )
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
  assert.ok(outcomes.size <= 1, `the repeats of ${key} got ${[...outcomes].join(' and ')}`)
}
