import assert from 'node:assert/strict'
import { defineApp, entity, UserError } from 'troupe'
import type { SimulateAppOptions } from 'troupe/test'
import { checkUuids, noteUuid, repeatCall, shopEntities, uuids } from './app-bank-repeats.ts'
import { simulateBoth } from './simulate-both.ts'

const account = entity('account', {
  state: {
    balance: 1_000,
    sent: [] as number[],
    received: [] as number[],
    reminded: [] as number[],
  },
  methods: {
    transfer(self, id: number, to: string, amount: number, remindMs: number) {
      noteUuid(self, `transfer ${id}`)
      if (amount > self.state.balance) throw new UserError('INSUFFICIENT_FUNDS')
      self.state.balance -= amount
      self.state.sent.push(id)
      self.send(account, to).deposit(id, amount)
      self.remind('statement', remindMs, { key: `${id}` })
    },
    deposit(self, id: number, amount: number) {
      noteUuid(self, `deposit ${id}`)
      self.state.balance += amount
      self.state.received.push(id)
    },
  },
  reminders: {
    statement(self, key) {
      noteUuid(self, `statement ${key}`)
      self.state.reminded.push(Number(key))
    },
  },
})

const ACCOUNTS = ['0', '1', '2', '3', '4', '5']
const sorted = (ids: number[]) => ids.toSorted((a, b) => a - b)

/** Transfers through the outbox, and repeats keyed calls, under crashes, partitions, pauses and store faults. Counts the outcomes. */
export async function simulateBank(options: SimulateAppOptions) {
  const counts = { confirmed: 0, refused: 0, unknown: 0 }
  let rerun = 0
  const app = defineApp({ name: 'bank', entities: { account, ...shopEntities } })
  await simulateBoth(app, options, async (bank) => {
    uuids.clear()
    const { random } = bank
    const drawn = Array.from({ length: 60 }, (_, id) => ({
      id,
      atMs: random.below(60_000),
      from: `${random.below(6)}`,
      to: `${random.below(6)}`,
      amount: 1 + random.below(600),
      remindMs: random.below(60_000),
      // 3 stands for the client that moves between nodes.
      node: random.below(4),
    }))
    const repeats = Array.from({ length: 12 }, (_, id) => ({
      key: `key ${id}`,
      method: id % 2 === 0 ? ('quote' as const) : ('buy' as const),
      atMs: random.below(40_000),
      pauseMs: 500 + random.below(10_000),
      nodes: [random.below(4), random.below(4), random.below(4)],
    }))
    const outcomes = new Map<number, keyof typeof counts>()
    await Promise.all([
      bank.faults({
        duration: '60s',
        kinds: ['Partition', 'OneWayCut', 'Slow', 'BreakLinks', 'Crash', 'Pause'],
      }),
      ...bank.workload('repeats', repeats).map(async ({ key, method, atMs, pauseMs, nodes }) => {
        await new Promise((resolve) => setTimeout(resolve, atMs))
        const clients = nodes.map((node) => () => (bank.nodes[node] ?? bank).client)
        await repeatCall(clients, method, key, pauseMs)
      }),
      ...bank
        .workload('transfers', drawn)
        .map(async ({ id, atMs, from, to, amount, remindMs, node }) => {
          await new Promise((resolve) => setTimeout(resolve, atMs))
          try {
            await (bank.nodes[node] ?? bank).client.account(from).transfer(id, to, amount, remindMs)
            outcomes.set(id, 'confirmed')
          } catch (error) {
            assert.match(
              (error as UserError).code,
              /^(INSUFFICIENT_FUNDS|NODE_STOPPED|CALL_TIMED_OUT)$/,
            )
            outcomes.set(id, error instanceof UserError ? 'refused' : 'unknown')
          }
        }),
    ])
    await bank.clock.advance('10m')

    // Unlike a call, an inspection does not run overdue reminders.
    const views = await Promise.all(ACCOUNTS.map((id) => bank.inspect('account', id)))
    const states = views.map(
      ({ state }) =>
        state as { balance: number } & Record<'sent' | 'received' | 'reminded', number[]>,
    )
    for (const ids of states.flatMap(({ sent, received }) => [sent, received])) {
      assert.equal(new Set(ids).size, ids.length, 'a call was applied twice')
    }
    assert.equal(
      states.reduce((sum, { balance }) => sum + balance, 0),
      6_000,
      'money was not conserved',
    )
    for (const [from, { sent, reminded }] of states.entries()) {
      assert.deepEqual(sorted(reminded), sorted(sent), 'a reminder was lost or repeated')
      for (const [to, { received }] of states.entries()) {
        const ofPair = (id: number) => drawn[id]!.from === `${from}` && drawn[id]!.to === `${to}`
        assert.deepEqual(
          received.filter(ofPair),
          sent.filter(ofPair),
          'sends were lost or reordered',
        )
      }
    }
    rerun += checkUuids()
    for (const [id, outcome] of outcomes) {
      counts[outcome]++
      const isApplied = states.some(({ sent }) => sent.includes(id))
      if (outcome !== 'unknown')
        assert.equal(isApplied, outcome === 'confirmed', `transfer ${id} was ${outcome}`)
    }
  })
  return { ...counts, rerun }
}
