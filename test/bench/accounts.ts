import { pino } from 'pino'
import { defineApp, entity, start } from 'troupe'
import type { ActorRef } from 'troupe/actor'
import { DurableState, Effect, Persistence, type PersistenceStore } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'

/** The same sharded, durable account as `entity()`, and as a `DurableState` without and with pipelining. */
export type Form = 'entity' | 'serial' | 'pipelined'
export type Order = ReturnType<typeof orderOf>
export interface Account {
  readonly balance: number
  readonly orders: readonly Order[]
}

/** About 200 bytes. */
export const orderOf = (seq: number) => ({
  seq,
  customer: `customer-${seq}`,
  note: 'x'.repeat(150),
})
export const logger = pino({ level: 'error' }, process.stderr)
const empty: Account = { balance: 0, orders: [] }

const handWritten = (name: Form) =>
  EntityType.create(name, ({ id, epoch }) =>
    DurableState.behavior<{ order: Order; replyTo: ActorRef<number> }, Account>({
      id: `${name}|${id}`,
      epoch,
      empty,
      pipelining: name === 'pipelined',
      onCommand: ({ balance }, { order, replyTo }) =>
        Effect.persist({ balance: balance + 1, orders: [order] }, (now) =>
          replyTo.tell(now.balance),
        ),
    }),
  )

const app = defineApp({
  name: 'accounts',
  entities: {
    serial: handWritten('serial'),
    pipelined: handWritten('pipelined'),
    entity: entity('entity', {
      state: empty,
      methods: {
        deposit(self, order: Order) {
          self.state = { balance: self.state.balance + 1, orders: [order] }
          return self.state.balance
        },
      },
    }),
  },
})

/** One node with default settings. */
export async function startAccounts(store: string | PersistenceStore) {
  const node = await start(app, { store, logger })
  const persistence = Persistence.get(node.system)
  return {
    stop: () => node.stop(),
    deposit: (form: Form, id: string, order: Order) =>
      form === 'entity'
        ? node.client.entity(id).deposit(order)
        : node.client[form](id).ask<number>((replyTo) => ({ order, replyTo }), {
            timeoutMs: 60_000,
          }),
    /** The sum of the balances in the store. Reads with the owner's epoch, so that it fences no entity. */
    async stored(form: Form, ids: readonly string[]) {
      const balances = await Promise.all(
        ids.map(async (id) => {
          const first = await persistence.load(`${form}|${id}`, 0)
          const loaded =
            first.type === 'Fenced' ? await persistence.load(`${form}|${id}`, first.epoch) : first
          if (loaded.type === 'Fenced' || loaded.state === undefined) return 0
          const json = JSON.parse(Buffer.from(loaded.state.bytes).toString())
          return (json.state ?? json).balance as number
        }),
      )
      return balances.reduce((sum, balance) => sum + balance, 0)
    },
  }
}
