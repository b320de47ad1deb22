import type { ActorRef, ActorSystem, Askable, AskOptions } from '@troupe/actor'
import { nameFor, PromiseRef, type SystemCore, tracerOf } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import { registerWireValue } from '@troupe/cluster/spi'
import { noteAsk } from './region/ask-tracker.ts'
import type { Entity } from './region/entities.ts'
import { checkEntityId } from './shard-id.ts'

/** How an entity is named in logs and dead letters. */
export function entityPath(typeName: string, entityId: string): string {
  return `entity://${typeName}/${entityId}`
}

/** The way to the entities of one type. */
export interface EntityRoutes {
  /**
   * Sends a message on its way to the entity `entityId`. Returns the entity if it runs on this node, to be handed
   * in as `last` with the next message: it need not be looked for again then.
   */
  route(entityId: string, message: unknown, last: Entity | undefined): Entity | undefined
  /** The other node that has the entity, if it is known to be on one. */
  nodeOf(entityId: string): UniqueAddress | undefined
}

/** The actor whose children the entities of a type are, on each node. */
export function regionName(typeName: string): string {
  return `sharding-${typeName}`
}

/**
 * The address of a sharded actor, by its type and id. A message starts the actor if it is not running. Unlike an
 * `ActorRef`, it stays valid when the actor stops or moves, and it cannot be watched. It can be sent to any node
 * that has started the type.
 */
export class EntityRef<in M> implements Askable<M> {
  /** The name of its type. */
  readonly typeName: string
  /** Which one of its type. */
  readonly entityId: string
  readonly #system: ActorSystem
  readonly #routes: EntityRoutes
  #last: Entity | undefined

  /** @internal */
  constructor(system: ActorSystem, typeName: string, entityId: string, routes: EntityRoutes) {
    checkEntityId(entityId)
    this.#system = system
    this.typeName = typeName
    this.entityId = entityId
    this.#routes = routes
  }

  /** `entity://TYPE/ID`: for logs, and for `equals`. */
  get path(): string {
    return entityPath(this.typeName, this.entityId)
  }

  static {
    // Publishers tell their subscribers apart by this, on any node. It is not declared, because it is not API.
    Object.defineProperty(this.prototype, 'identity', {
      get(this: EntityRef<never>): string {
        return this.path
      },
    })
  }

  /**
   * Where its actor is on the node that has it: an ask notices by it that a mailbox was full, or the entity has failed at it.
   *
   * @internal
   */
  get actorPath(): string {
    return `/system/${regionName(this.typeName)}/${nameFor(this.entityId)}`
  }

  /**
   * Where it is, if that is another node: an ask ends when that one is gone.
   *
   * @internal
   */
  get node(): UniqueAddress | undefined {
    return this.#routes.nodeOf(this.entityId)
  }

  /**
   * Sends `message` and returns at once. Delivery is at most once, and in order for each sender, also while the
   * actor moves. It never throws: a message that cannot be delivered becomes a dead letter.
   */
  tell(message: M): void {
    const entity = this.#routes.route(this.entityId, message, this.#last)
    if (entity !== this.#last) this.#last = entity
  }

  /** As `ActorRef.ask`. While the entity's shard has no home the question waits, and may time out. */
  ask<Reply = never>(create: (replyTo: ActorRef<Reply>) => M, options: AskOptions): Promise<Reply> {
    noteAsk()
    // An ask needs no more of its target than to tell it and to name it.
    const target = this as unknown as ActorRef<M>
    return PromiseRef.ask(this.#system as SystemCore, target, create, options)
  }

  /**
   * Starts the sharded actor without a message, if it is not running. Use it for an actor that works on its own
   * timers. Resolves when the actor has started and, with `rememberEntities`, its id is stored. Rejects as `ask`
   * does.
   *
   * @example
   * ```ts
   * await refOf(node, Auctioneer, 'news').start({ timeoutMs: 10_000 })
   * ```
   */
  async start(options: AskOptions): Promise<void> {
    // The host of the entities takes it out of their messages.
    await this.ask<'Started'>((replyTo) => {
      tracerOf(this.#system)?.ignoreReply(replyTo)
      return new StartEntity(replyTo) as M
    }, options)
  }

  /** True when both name the same entity. */
  equals(other: { readonly path: string }): boolean {
    return other.path === this.path
  }

  toString(): string {
    return this.path
  }
}

/** Takes the way of a message to an entity, which has to run at the end of it, and is told nothing. */
export class StartEntity {
  readonly replyTo: ActorRef<'Started'>

  constructor(replyTo: ActorRef<'Started'>) {
    this.replyTo = replyTo
  }
}

registerWireValue<StartEntity>({
  name: 'StartEntity',
  Class: StartEntity,
  write: ({ replyTo }) => replyTo,
  read: (data) => {
    const replyTo = data as Partial<ActorRef<'Started'>> | null | undefined
    if (typeof replyTo?.tell === 'function') return new StartEntity(replyTo as ActorRef<'Started'>)
    throw new TypeError('malformed request to start an entity')
  },
})
