/** Bugs in how actors repeat requests and store their results. */
import assert from 'node:assert'
import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { GCounterKey, writeLocal, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import type { Twins } from './twins.ts'

const succeeds = (reply: Promise<unknown>) =>
  reply.then(
    () => true,
    () => false,
  )
type Done = { replyTo: ActorRef<'Done'> }
type CartCommand = ({ type: 'Add' } & Done) | { type: 'Count'; replyTo: ActorRef<number> }

export const retry: Twins = {
  bug: 'a retry that is not idempotent',
  foundBy: /lost Charged from meter\/m to gate\/north/,
  create(isFixed) {
    let charges: string[] = []
    type Charge = { type: 'Charge'; trip: string; replyTo: ActorRef<{ type: 'Charged' }> }
    const Meter = EntityType.create<Charge>('meter', () =>
      Behaviors.receive(({ trip, replyTo }) => {
        if (!isFixed || !charges.includes(trip)) charges.push(trip)
        replyTo.tell({ type: 'Charged' })
        return Behaviors.same
      }),
    )
    const Gate = EntityType.create<{ type: 'Pass'; trip: string }>('gate', () =>
      Behaviors.receive(async ({ trip }, context) => {
        const charge = () =>
          request(refOf(context, Meter, 'm'), { type: 'Charge', trip }, { timeoutMs: 16_000 })
        await charge().catch(charge)
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'toll', entities: { gate: Gate, meter: Meter } }),
      async scenario(t) {
        charges = []
        refOf(t.nodes[0], Gate, 'north').tell({ type: 'Pass', trip: 'x' })
        await t.clock.advance('20s')
        assert.ok(charges.length <= 1, `${charges.length} charges`)
      },
    }
  },
}

const callWithoutKey: Twins = {
  bug: 'a repeated entity call without an idempotency key',
  foundBy: /Reply from account\/x to till/,
  create(isFixed) {
    const account = entity('account', {
      state: 0,
      methods: { charge: (self) => ++self.state },
      queries: { charges: (self) => self.state },
    })
    const Till = actor<'Sell'>('till', () =>
      Behaviors.receive(async (_, context) => {
        const options = { timeout: 5_000, ...(isFixed && { idempotencyKey: 'sale-1' }) }
        const charge = () => refOf(context, account, 'x', options).charge()
        await succeeds(charge().catch(charge))
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'shop', entities: { account }, actors: [Till] }),
      async scenario(t) {
        refOf(t.nodes[1], Till).tell('Sell')
        await t.clock.advance('20s')
        assert.ok((await refOf(t.nodes[0], account, 'x').charges()) <= 1, 'charged twice')
      },
    }
  },
}

function cartTwins(
  bug: string,
  wrongAdd: (count: number, confirm: () => void) => Effect<number, number>,
): Twins {
  return {
    bug,
    foundBy: /crashed node . after cart\/x replied to Add/,
    create(isFixed) {
      const Cart = EntityType.create<CartCommand>('cart', ({ id, epoch }) => {
        let inMemory = 0
        return DurableState.behavior({
          id: `cart|${id}`,
          epoch,
          empty: 0,
          onCommand(count, message: CartCommand) {
            if (message.type === 'Count') {
              message.replyTo.tell(Math.max(count, inMemory))
              return Effect.none
            }
            const confirm = () => message.replyTo.tell('Done')
            inMemory = count + 1
            return isFixed ? Effect.persist(count + 1, confirm) : wrongAdd(count, confirm)
          },
        })
      })
      return {
        app: defineApp({ name: 'shop', entities: { cart: Cart } }),
        async scenario(t) {
          const cart = refOf(t.nodes[0], Cart, 'x')
          if (await succeeds(request(cart, { type: 'Add' })))
            assert.equal(await request(cart, { type: 'Count' }), 1)
        },
      }
    },
  }
}

const takedown: Twins = {
  bug: 'a takedown with WriteLocal',
  foundBy: /crashed node a after index replied to TakeDown from admin/,
  create(isFixed) {
    const Blocked = GCounterKey.create('blocked')
    const consistency = isFixed ? writeMajority({ timeoutMs: 3_000 }) : writeLocal
    const Index = actor<{ type: 'TakeDown' } & Done>(
      'index',
      ({ data }) =>
        Behaviors.receive(async ({ replyTo }) => {
          const { type } = await data.update(Blocked, (count) => count.increment(), { consistency })
          if (type === 'UpdateSuccess') replyTo.tell('Done')
          return Behaviors.same
        }),
      { singleton: true },
    )
    const Admin = actor<{ type: 'Block' } & Done>('admin', () =>
      Behaviors.receive(async ({ replyTo }, context) => {
        replyTo.tell(await request(refOf(context, Index), { type: 'TakeDown' }))
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'ads', entities: {}, actors: [Index, Admin] }),
      async scenario(t) {
        if (!(await succeeds(request(refOf(t.nodes[1], Admin), { type: 'Block' })))) return
        await t.clock.advance('5s')
        for (const { data } of t.nodes)
          assert.ok(data.read(Blocked)?.value, 'the ad is still served')
      },
    }
  },
}

export const storageTwins: readonly Twins[] = [
  retry,
  callWithoutKey,
  cartTwins('a reply before the write', (count, confirm) => (confirm(), Effect.persist(count + 1))),
  cartTwins('state kept only in memory', (_, confirm) => (confirm(), Effect.none)),
  takedown,
]
