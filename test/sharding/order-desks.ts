import { type ActorRef, Behaviors, SupervisorStrategy } from '@troupe/actor'
import type { Delivery } from '@troupe/actor/delivery'
import { localClusterSettings } from '@troupe/cluster'
import { ClusterSharding, EntityType, type Shards, type ShardingSettings } from '@troupe/sharding'
import {
  type Deliverable,
  type EntityRequestNext,
  ShardingConsumerController,
  ShardingProducerController,
  type ShardingProducerCommand,
  type ShardingProducerOptions,
} from '@troupe/sharding/delivery'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'

/** What travels reliably. A desk fails with one that is torn. */
export interface Order {
  readonly n: number
  readonly isTorn?: boolean
}

/** What a desk understands besides orders. */
export type DeskCommand =
  | { readonly type: 'Where'; readonly replyTo: ActorRef<string> }
  | { readonly type: 'Rest' }
  | { readonly type: 'Stop' }
  | { readonly type: 'Fail' }

export interface Received {
  readonly desk: string
  readonly node: string
  readonly n: number
  readonly seqNr: number
  readonly producerId: string
  confirm(): void
}

/** A producer's controller, and what it asks of its producer. */
export interface Shop {
  readonly ref: ActorRef<ShardingProducerCommand<Order>>
  readonly requests: EntityRequestNext<Order>[]
  /** Ends the producer, and with it the controller. */
  readonly stop: () => void
  /** Sends as a producer that was asked. */
  readonly send: (desk: string, n: number) => void
}

export interface OrderDesksOptions {
  readonly arbiter?: boolean
  readonly nodes?: number
  readonly settings?: Partial<ShardingSettings>
  /** What becomes of a desk that fails. Default: it stops. */
  readonly strategy?: SupervisorStrategy
}

/** A cluster with entities that get orders reliably, watched from above. */
export class OrderDesks implements AsyncDisposable {
  readonly cluster: TestCluster
  readonly received: Received[] = []
  /** Confirm each order as it comes; else the test does it. */
  isConfirming = true
  readonly #shards = new Map<string, Shards<Deliverable<Order> | DeskCommand>>()

  private constructor({ arbiter, nodes = 1, settings, strategy }: OrderDesksOptions) {
    this.cluster = new TestCluster({
      nodes,
      arbiter,
      settings: localClusterSettings(),
      start: (node) => {
        const type = this.#typeOn(node, strategy)
        const options = settings === undefined ? {} : { settings }
        this.#shards.set(node.name, ClusterSharding.get(node.system).start(type, options))
      },
    })
  }

  static async start(options: OrderDesksOptions = {}): Promise<OrderDesks> {
    const desks = new OrderDesks(options)
    await desks.cluster.form()
    return desks
  }

  #typeOn(
    node: SimulatedNode,
    strategy: SupervisorStrategy = SupervisorStrategy.stop,
  ): EntityType<Deliverable<Order> | DeskCommand> {
    return EntityType.create('desk', (entity) => {
      const desk = Behaviors.receive<Delivery<Order> | DeskCommand>((message) => {
        switch (message.type) {
          case 'Delivery':
            this.#receive(entity.id, node.name, message)
            if (message.message.isTorn === true) throw new Error('told to fail')
            return Behaviors.same
          case 'Where':
            message.replyTo.tell(node.name)
            return Behaviors.same
          case 'Rest':
            entity.passivate()
            return Behaviors.same
          case 'Stop':
            return Behaviors.stopped
          case 'Fail':
            throw new Error('told to fail')
          default:
            return message satisfies never
        }
      })
      return ShardingConsumerController.create(Behaviors.supervise(desk).onFailure(strategy))
    })
  }

  #receive(desk: string, node: string, { message, seqNr, producerId, confirmTo }: Delivery<Order>) {
    const confirm = (): void => confirmTo.tell({ type: 'Confirmed', seqNr })
    this.received.push({ desk, node, n: message.n, seqNr, producerId, confirm })
    if (this.isConfirming && message.isTorn !== true) confirm()
  }

  /** The numbers of the orders that a desk got, in order. */
  of(desk: string): readonly number[] {
    return this.received.filter((each) => each.desk === desk).map(({ n }) => n)
  }

  on(node: string): Shards<Deliverable<Order> | DeskCommand> {
    const shards = this.#shards.get(node)
    if (shards === undefined) throw new RangeError(`${node} was never started`)
    return shards
  }

  node(name: string): SimulatedNode {
    const node = this.cluster.nodes.find((each) => each.name === name)
    if (node === undefined) throw new RangeError(`there is no node ${name}`)
    return node
  }

  /** Starts a controller on a node, and a producer that notes what it is asked. */
  shop(node: string, producerId: string, options: ShardingProducerOptions<Order> = {}): Shop {
    const { system } = this.node(node)
    const controller = ShardingProducerController.create(producerId, this.on(node), options)
    const ref = system.systemActorOf(controller, producerId)
    const requests: EntityRequestNext<Order>[] = []
    const producer = system.systemActorOf(
      Behaviors.receive<EntityRequestNext<Order> | { readonly type: 'Stop' }>((message) => {
        if (message.type === 'Stop') return Behaviors.stopped
        requests.push(message)
        return Behaviors.same
      }),
      `${producerId}-producer`,
    )
    ref.tell({ type: 'Start', producer })
    const send = (desk: string, n: number): void =>
      requests.at(-1)?.sendNextTo.tell({ type: 'Deliver', entityId: desk, message: { n } })
    return { ref, requests, send, stop: () => producer.tell({ type: 'Stop' }) }
  }

  /** Lets everything happen that needs no time but that of the network. */
  async settle(): Promise<void> {
    await this.cluster.clock.advance(100)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]()
  }
}

export function noting<T>(into: T[]): ReturnType<typeof Behaviors.receive<T>> {
  return Behaviors.receive<T>((message) => {
    into.push(message)
    return Behaviors.same
  })
}
