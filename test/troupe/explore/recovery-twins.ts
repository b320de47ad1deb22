/** Bugs in what happens after a first fault: a method runs again, or a retry meets a second fault. */
import assert from 'node:assert/strict'
import { defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import type { Twins } from './twins.ts'

const unknown = (): 'Unknown' => 'Unknown'
/** Together the attempts outlast the explorer's delay, so one late message does not exhaust them. */
const twice = { attempts: 2, timeoutMs: 10_000 }

/** The idea is Coyote's coffee machine sample, in which the hardware keeps what a failed controller has done to it. */
const effectBeforeWrite: Twins = {
  bug: 'an outside effect whose key is stored only afterwards',
  foundBy: /crash.*parcel\/p/,
  create(isFixed) {
    // The carrier is another company's service. It sends one courier for each reference.
    const couriers = new Set<string>()
    const parcel = entity('parcel', {
      state: { reference: '' },
      methods: {
        book(self) {
          if (self.state.reference !== '') return
          self.state.reference = isFixed ? `parcel-${self.id}` : crypto.randomUUID()
          couriers.add(self.state.reference)
        },
      },
    })
    return {
      app: defineApp({ name: 'shipping', entities: { parcel } }),
      async scenario(t) {
        couriers.clear()
        const book = () => refOf(t.nodes[0], parcel, 'p').book()
        await book().catch(book).catch(unknown)
        assert.ok(couriers.size <= 1, `${couriers.size} couriers for one parcel`)
      },
    }
  },
}

/** The idea is the TaxDC study's combination of an untimely message with a reboot. It takes two faults. */
const duplicatesKnownInMemory: Twins = {
  bug: 'a stored balance whose request ids are kept only in memory',
  foundBy: /wallet\/w/,
  create(isFixed) {
    type Command =
      | { type: 'Credit'; id: string; replyTo: ActorRef<'Credited'> }
      | { type: 'GetPoints'; replyTo: ActorRef<number> }
    const Wallet = EntityType.create<Command>('wallet', ({ id, epoch }) => {
      const inMemory: string[] = []
      return DurableState.behavior<Command, { points: number; ids: string[] }>({
        id: `wallet|${id}`,
        epoch,
        empty: { points: 0, ids: [] },
        onCommand({ points, ids }, command) {
          if (command.type === 'GetPoints') return Effect.reply(command.replyTo, points)
          if ((isFixed ? ids : inMemory).includes(command.id))
            return Effect.reply(command.replyTo, 'Credited')
          return Effect.persist(
            { points: points + 10, ids: isFixed ? [...ids, command.id] : [] },
            () => {
              inMemory.push(command.id)
              command.replyTo.tell('Credited')
            },
          )
        },
      })
    })
    const Promotion = EntityType.create<{ type: 'Award' }>('promotion', ({ id }) =>
      Behaviors.receive(async (_, context) => {
        await request(refOf(context, Wallet, 'w'), { type: 'Credit', id }, twice).catch(unknown)
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'loyalty', entities: { promotion: Promotion, wallet: Wallet } }),
      async scenario(t) {
        const points = () =>
          request(refOf(t.nodes[0], Wallet, 'w'), { type: 'GetPoints' }).catch(() => 0)
        refOf(t.nodes[0], Promotion, 'spring').tell({ type: 'Award' })
        await t.clock.advance('1s')
        const early = await points()
        await t.clock.advance('31s')
        assert.ok(Math.max(early, await points()) <= 10, 'credited twice')
      },
    }
  },
}

/** The idea is the coordinator's timeout in P's two-phase commit tutorial, here without the abort. It takes two faults. */
const silenceAsRefusal: Twins = {
  bug: 'a fallback that takes two timeouts for a refusal',
  foundBy: /depot\/near/,
  create(isFixed) {
    // The depots whose trucks have left, which no crash undoes.
    const shippedBy = new Set<string>()
    const Depot = EntityType.create<{ type: 'Ship'; replyTo: ActorRef<'Shipped' | 'SoldOut'> }>(
      'depot',
      ({ id }) =>
        Behaviors.receive(({ replyTo }) => {
          shippedBy.add(id)
          replyTo.tell('Shipped')
          return Behaviors.same
        }),
    )
    const Order = EntityType.create<{ type: 'Place' }>('order', () =>
      Behaviors.receive(async (_, context) => {
        const near = refOf(context, Depot, 'near')
        const outcome = await request(near, { type: 'Ship' }, twice).catch(unknown)
        if (isFixed ? outcome === 'SoldOut' : outcome !== 'Shipped')
          await request(refOf(context, Depot, 'far'), { type: 'Ship' }).catch(unknown)
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'orders', entities: { order: Order, depot: Depot } }),
      async scenario(t) {
        shippedBy.clear()
        refOf(t.nodes[0], Order, 'o').tell({ type: 'Place' })
        await t.clock.advance('31s')
        assert.ok(shippedBy.size <= 1, 'two depots have shipped the order')
      },
    }
  },
}

export const recoveryTwins: readonly Twins[] = [
  effectBeforeWrite,
  duplicatesKnownInMemory,
  silenceAsRefusal,
]
