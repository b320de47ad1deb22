// The bank of the restore drill. A transfer clears after a second, so every backup holds money in transit.
import { appendFileSync } from 'node:fs'
import { defineApp, entity } from 'troupe'

const account = entity('account', {
  state: {
    balance: 1_000_000,
    clearing: {} as Record<string, { to: string; amount: number }>,
    sent: [] as string[],
    received: [] as string[],
  },
  methods: {
    transfer(self, id: string, to: string, amount: number) {
      self.state.balance -= amount
      self.state.sent.push(id)
      self.state.clearing[id] = { to, amount }
      self.remind('clear', '1s', { key: id })
    },
    deposit(self, id: string, amount: number) {
      self.state.balance += amount
      self.state.received.push(id)
    },
    statement: (self) => self.state,
  },
  reminders: {
    clear(self, id) {
      const { to, amount } = self.state.clearing[id]!
      delete self.state.clearing[id]
      self.send(account, to).deposit(id, amount)
      // An outside effect.
      appendFileSync(process.env['RECEIPTS']!, `${id}\n`)
    },
  },
})

export default defineApp({
  name: 'bank',
  entities: { account },
  http:
    ({ cluster }) =>
    (_, response) =>
      response.end(JSON.stringify(cluster.state.members.map(({ node }) => node.address))),
})
