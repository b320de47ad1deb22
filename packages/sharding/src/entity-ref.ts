import type { ActorRef, ActorSystem, Askable, AskOptions } from '@troupe/actor'
import { escapeActorName, PromiseRef, type SystemCore, tracerOf } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import { registerWireValue } from '@troupe/cluster/spi'
import { recordAskSent } from './region/ask-tracker.ts'
import type { Entity } from './region/entities.ts'
import { checkEntityId } from './shard-id.ts'

/** Returns an entity's name for logs and dead letters. */
export function entityPath(typeName: string, entityId: string): string {
  return `entity://${typeName}/${entityId}`
}

/** Routes messages to the entities of one type. */
export interface EntityRoutes {
  /**
   * Routes a message to `entityId`. Returns the entity if it runs on this node and got the message directly. Pass that
   * as `last` with the next message to skip the lookup.
   */
  route(entityId: string, message: unknown, last: Entity | undefined): Entity | undefined
  /** Returns the entity's node, if it is known and remote. */
  nodeOf(entityId: string): UniqueAddress | undefined
}

/** Returns the name of the region actor, the parent of a type's entities on each node. */
export function regionName(typeName: string): string {
  return `sharding-${typeName}`
}

/**
 * The address of a sharded actor, by its {@link EntityType} and id. A message starts the actor if it is not running;
 * send one with {@link tell} or `request`. Unlike an `ActorRef`, it stays valid when the actor stops or moves, and it
 * cannot be watched. It can be sent to any node that has started the type.
 *
 * @example
 * ```ts
 * const campaign = refOf(context, Campaign, 'tea')
 * campaign.tell({ type: 'Offer', cents: 5 })
 * const cents = await request(campaign, { type: 'Bid' })
 * ```
 */
export class EntityRef<in M> implements Askable<M> {
  /** The name of the entity's type. */
  readonly typeName: string
  /** The entity's id, unique within its type. */
  readonly entityId: string
  readonly #system: ActorSystem
  readonly #routes: EntityRoutes
  #cachedEntity: Entity | undefined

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
    // Publishers identify subscribers by `identity`, across nodes. It is undeclared to keep it out of the public API.
    Object.defineProperty(this.prototype, 'identity', {
      get(this: EntityRef<never>): string {
        return this.path
      },
    })
  }

  /**
   * The actor's path on its host node. An ask uses it to detect a full mailbox or a failed handler.
   *
   * @internal
   */
  get actorPath(): string {
    return `/system/${regionName(this.typeName)}/${escapeActorName(this.entityId)}`
  }

  /**
   * The system that routes the messages.
   *
   * @internal
   */
  get system(): ActorSystem {
    return this.#system
  }

  /**
   * The entity's node, if remote. An ask fails when that node is removed.
   *
   * @internal
   */
  get node(): UniqueAddress | undefined {
    return this.#routes.nodeOf(this.entityId)
  }

  /**
   * Sends `message` and returns at once. Delivery is at most once, and in order for each sender, also while the actor
   * moves, unless that handoff times out. It never throws: a message that cannot be delivered becomes a dead letter.
   */
  tell(message: M): void {
    const entity = this.#routes.route(this.entityId, message, this.#cachedEntity)
    if (entity !== this.#cachedEntity) this.#cachedEntity = entity
  }

  /**
   * Prefer `request(ref, message)`, unless the message is a class instance, or its reply field is not named `replyTo`.
   *
   * Sends a request like `ActorRef.ask`. While the entity's shard has no owner, the request is buffered and may time
   * out.
   */
  ask<Reply = never>(create: (replyTo: ActorRef<Reply>) => M, options: AskOptions): Promise<Reply> {
    recordAskSent()
    // The cast is safe, because an ask only sends to its target and identifies it.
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
    // `EntityHost` intercepts `StartEntity`, so the behavior never sees it.
    await this.ask<'Started'>((replyTo) => {
      tracerOf(this.#system)?.ignoreReply(replyTo)
      return new StartEntity(replyTo) as M
    }, options)
  }

  /** Whether both refs address the same entity. */
  equals(other: { readonly path: string }): boolean {
    return other.path === this.path
  }

  toString(): string {
    return this.path
  }
}

/** A request to start an entity. It is routed like a message, but never reaches the behavior. */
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
