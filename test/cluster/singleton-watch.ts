import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import { ClusterSingleton, type SingletonOptions } from '@troupe/cluster'
import type { SimulatedNode } from '@troupe/testkit/cluster'

/** What the singleton of these tests understands. */
export type Order =
  | { readonly type: 'Note'; readonly text: string }
  | { readonly type: 'Where'; readonly replyTo: ActorRef<string> }
  | { readonly type: 'Fail' }
  | { readonly type: 'Stop' }

interface Life {
  readonly node: SimulatedNode
  readonly incarnation: number
  readonly epoch: number
}

/**
 * Sees every instance of a singleton come and go, on whichever node, and what they break: two at the same
 * time, or an epoch that does not grow. An instance ends with its process.
 */
export class SingletonWatch {
  readonly proxies = new Map<string, ActorRef<Order>>()
  readonly notes: string[] = []
  /** `a`, `b`: where instances were started, in order. */
  readonly started: string[] = []
  readonly violations: string[] = []
  #epoch = 0
  #live: Life[] = []

  /** Where an instance runs now. */
  get live(): string {
    return this.#alive()
      .map(({ node }) => node.name)
      .join(' ')
  }

  /** Takes part on `node`; call it at every start. */
  initOn(
    node: SimulatedNode,
    options: Partial<SingletonOptions<Order>> & { readonly stopsAfterMs?: number } = {},
  ): void {
    const { stopsAfterMs = 0, ...rest } = options
    this.proxies.set(
      node.name,
      ClusterSingleton.get(node.system).init<Order>({
        name: 'boss',
        behavior: ({ epoch }) => this.#instance(node, epoch, stopsAfterMs),
        stopMessage: { type: 'Stop' },
        ...rest,
      }),
    )
  }

  /** The next instance may have any epoch. */
  forgetEpoch(): void {
    this.#epoch = 0
  }

  tell(node: SimulatedNode, order: Order): void {
    this.proxies.get(node.name)?.tell(order)
  }

  /** Which node's instance answers `node` within a second. */
  where(node: SimulatedNode): Promise<string> {
    const asked = this.proxies
      .get(node.name)
      ?.ask<string>((replyTo) => ({ type: 'Where', replyTo }), { timeoutMs: 1_000 })
    return asked ?? Promise.resolve('no proxy')
  }

  #alive(): readonly Life[] {
    return this.#live.filter(
      ({ node, incarnation }) => node.isRunning && node.incarnation === incarnation,
    )
  }

  #instance(node: SimulatedNode, epoch: number, stopsAfterMs: number): Behavior<Order> {
    return Behaviors.setup((context) => {
      const life: Life = { node, incarnation: node.incarnation, epoch }
      const others = this.#alive().map((other) => other.node.name)
      if (others.length > 0)
        this.violations.push(`${node.name} started while ${others.join(' ')} ran`)
      if (epoch <= this.#epoch) this.violations.push(`epoch ${epoch} after ${this.#epoch}`)
      this.#epoch = epoch
      this.#live.push(life)
      this.started.push(node.name)
      return Behaviors.receive<Order>(
        (order) => {
          switch (order.type) {
            case 'Note':
              this.notes.push(`${node.name} ${order.text}`)
              return Behaviors.same
            case 'Where':
              order.replyTo.tell(node.name)
              return Behaviors.same
            case 'Fail':
              throw new Error('told to fail')
            case 'Stop':
              if (stopsAfterMs === 0) return Behaviors.stopped
              context.timers.startSingleTimer('stop', { type: 'Stop' }, stopsAfterMs)
              return this.#stopping(life)
            default:
              return order satisfies never
          }
        },
        (signal) => {
          if (signal.type === 'PostStop') this.#live = this.#live.filter((each) => each !== life)
          return Behaviors.unhandled
        },
      )
    })
  }

  #stopping(life: Life): Behavior<Order> {
    return Behaviors.receive(
      ({ type }) => (type === 'Stop' ? Behaviors.stopped : Behaviors.same),
      (signal) => {
        if (signal.type === 'PostStop') this.#live = this.#live.filter((each) => each !== life)
        return Behaviors.unhandled
      },
    )
  }
}
