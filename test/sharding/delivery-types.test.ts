import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { Delivery } from '@troupe/actor/delivery'
import { EntityType, type Shards } from '@troupe/sharding'
import {
  type Deliverable,
  ShardingConsumerController,
  ShardingProducerController,
  type ShardingProducerCommand,
} from '@troupe/sharding/delivery'
import { describe, expectTypeOf, it } from 'vitest'

type Order = { readonly type: 'Order'; readonly items: number }
type Refund = { readonly type: 'Refund'; readonly cents: number }
type Ask = { readonly type: 'Ask'; readonly message: string; readonly replyTo: ActorRef<number> }

/** Never runs what it is given: in this file the compiler is the test (`npm run types`). */
function compiles(misuse: (...given: never[]) => unknown): void {
  expectTypeOf(misuse).toBeFunction()
}

describe('the types of reliable delivery to entities', () => {
  it("infer from an entity's consumer behavior which message types are delivered reliably and which are plain messages", () => {
    const shop = ShardingConsumerController.create(
      Behaviors.receive((message: Delivery<Order | Refund> | Ask) => {
        if (message.type === 'Ask') message.replyTo.tell(1)
        return Behaviors.same
      }),
    )
    expectTypeOf(shop).toEqualTypeOf<Behavior<Deliverable<Order | Refund> | Ask>>()
    const Shop = EntityType.create('shop', () => shop)
    expectTypeOf(Shop).toEqualTypeOf<EntityType<Deliverable<Order | Refund> | Ask>>()
    const simple = Behaviors.receive<Delivery<Order>>(() => Behaviors.same)
    expectTypeOf(ShardingConsumerController.create(simple)).toEqualTypeOf<
      Behavior<Deliverable<Order>>
    >()
  })

  it('reject a message that the entities do not accept, and a producer for entities that accept no reliable deliveries', () => {
    compiles((shops: Shards<Deliverable<Order | Refund> | Ask>) => {
      const controller = ShardingProducerController.create('p', shops)
      expectTypeOf(controller).toEqualTypeOf<Behavior<ShardingProducerCommand<Order | Refund>>>()
      return controller
    })
    compiles((shops: ActorRef<ShardingProducerCommand<Order>>) => {
      shops.tell({ type: 'Deliver', entityId: '1', message: { type: 'Order', items: 1 } })
      // @ts-expect-error: it takes orders
      shops.tell({ type: 'Deliver', entityId: '1', message: { type: 'Refund', cents: 1 } })
    })
    compiles((shops: Shards<Ask>) => {
      // @ts-expect-error: nothing reaches these entities reliably
      ShardingProducerController.create<Order>('p', shops)
    })
  })
})
