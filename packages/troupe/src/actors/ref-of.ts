import type { ActorRef, ActorSystem } from '@troupe/actor'
import type { EntityRef, EntityType } from '@troupe/sharding'
import { type ActorDefinition, isActorDefinition } from '../api/actor.ts'
import { type App, type AppNode, type EntityClient, listingsOf, typeOfEntry } from '../api/app.ts'
import { AppDeps } from '../api/deps.ts'
import {
  type CallOptions,
  Definition,
  type Entity,
  type Handle,
  type Shape,
} from '../api/entity.ts'
import { type AnyMirror, isMirror, type MirrorSync } from '../api/mirror.ts'
import { TroupeError } from '../errors.ts'

/**
 * Returns the ref of an {@link actor} listed in {@link defineApp}: this node's instance, or the cluster's singleton.
 * `where` is an actor's context, a node, a test's node, or the `self` or `task` of an {@link entity}.
 *
 * Finds the definition by its name, also after `t.deploy`. Throws UNKNOWN_ENTITY if the app does not list that name.
 *
 * @example
 * ```ts
 * refOf(context, Mailer).tell({ type: 'Send', to })
 * ```
 */
export function refOf<M>(
  where: { readonly system: ActorSystem } | { readonly deps: unknown },
  definition: ActorDefinition<M>,
): ActorRef<M>
/**
 * Returns the ref of a sharded actor listed in {@link defineApp}. The actor starts on its first message.
 *
 * Finds the definition by its name, also after `t.deploy`. Throws UNKNOWN_ENTITY if the app does not list that name.
 *
 * @example
 * ```ts
 * const bid = await request(refOf(context, CampaignEntity, 'tea'), { type: 'RequestBid', slot })
 * ```
 */
export function refOf<M>(
  where: { readonly system: ActorSystem } | { readonly deps: unknown },
  definition: EntityType<M>,
  id: string,
): EntityRef<M>
/**
 * Returns a {@link Handle} with the methods of one {@link entity}.
 *
 * Finds the definition by its name, also after `t.deploy`. Throws UNKNOWN_ENTITY if the app does not list that name.
 *
 * @example
 * ```ts
 * await refOf(context, account, 'savings', { timeout: '10s' }).deposit(5)
 * ```
 */
export function refOf<Methods, Deps, S extends Shape>(
  where: { readonly system: ActorSystem },
  definition: Entity<Methods, Deps, S> & {
    readonly isSingleton?: 'an actor() has no id: refOf(where, actor)'
  },
  id: string,
  options?: CallOptions<S['caller']>,
): Handle<Methods>
// The next overload's return type is not callable, as that would break type inference in `request(refOf(…), …)`.
/**
 * Lists, finds and watches the entities of an {@link entity} type.
 *
 * @example
 * ```ts
 * for await (const id of refOf(context, account).list({ tag: 'overdrawn' })) console.log(id)
 * ```
 */
export function refOf<Methods, Deps, S extends Shape>(
  where: { readonly system: ActorSystem },
  definition: Entity<Methods, Deps, S> & {
    readonly isSingleton?: never
    // This text appears in the compiler error when an `EntityType` is passed without an id.
    readonly behavior?: 'a sharded actor needs an id: refOf(where, type, id)'
  },
): Pick<EntityClient<Methods, S>, 'list' | 'find' | 'watch' | 'stream'>
export function refOf(
  where: Where,
  definition: Named,
  id?: string,
  options?: CallOptions,
): unknown {
  const find = directoryAt(where)
  if (find === undefined && where?.system instanceof Object && depsAt(where) === undefined)
    throw new TroupeError(
      'INVALID_SETTING',
      `refOf needs an app, and the actor system ${where.system.name} runs none, as under ActorTestKit. Test this actor with testApp, which can list a stub in place of ${definition?.name}, or pass the ref to the behavior as an argument`,
    )
  if (find === undefined)
    throw new TroupeError(
      'INVALID_SETTING',
      "the first argument of refOf must be an actor's context, an entity's self or task, or a node of a running app, such as t.nodes[0] in a test. Dependencies are created before the actors: call refOf when a dependency is used, not in its factory",
    )
  // Entities must not call each other through `refOf`. When the calling method is retried, a call made through `refOf`
  // would take effect twice, whereas one made with `self.call` would not.
  if (where.system === undefined && definition instanceof Definition)
    throw new TroupeError(
      'INVALID_SETTING',
      `an entity cannot reach ${definition.name} with refOf; use self.call, self.send or task.call`,
    )
  return find(definition, id, options)
}

interface Where {
  readonly system?: ActorSystem
  readonly deps?: unknown
}

interface Named {
  readonly name: string
}

export type Directory = (definition: Named, id?: string, options?: CallOptions) => object

const DIRECTORY: unique symbol = Symbol('directory')

interface DirectoryHolder {
  readonly [DIRECTORY]?: Directory
}

/**
 * Stores a node's `Directory` (its implementation of `refOf`) in a field of its `deps` object, which contexts, entities
 * and tasks all reach. A `testApp` node holds its own. The field is not enumerable, because the app sees the object.
 */
export function setDirectory(holder: object, directory: Directory): void {
  Object.defineProperty(holder, DIRECTORY, { value: directory })
}

export function directoryAt(where: Where): Directory | undefined {
  return (where as DirectoryHolder | undefined)?.[DIRECTORY] ?? depsAt(where)?.[DIRECTORY]
}

/** `where` comes from the app, and may be anything in JavaScript. */
function depsAt(where: Where | undefined): DirectoryHolder | undefined {
  const system = where?.system ?? (where as Partial<ActorSystem> | undefined)
  return (system?.extension?.(AppDeps) ?? where?.deps) as DirectoryHolder | undefined
}

/**
 * Creates a node's implementation of `refOf`. It looks up definitions by name and kind instead of identity, so that a
 * definition from another app release also works.
 */
export function directoryOf(
  { name: node, client }: AppNode,
  app: App,
  actors: ReadonlyMap<string, ActorRef<never>>,
  syncOf: (mirror: AnyMirror) => MirrorSync,
): Directory {
  type ById = (id: string, options?: CallOptions) => object
  const [stored, sharded] = [new Map<string, ById>(), new Map<string, ById>()]
  for (const { key, entry } of listingsOf(app)) {
    const types = entry instanceof Definition ? stored : sharded
    types.set(typeOfEntry(entry).name, client[key] as unknown as ById)
  }
  const find = <T>(listed: ReadonlyMap<string, T>, name: string, kind: string): T => {
    const found = listed.get(name)
    if (found !== undefined) return found
    const list = listed === actors ? 'actors' : 'entities'
    const role = list === 'actors' && app.actors?.find((each) => each.name === name)?.role
    if (role)
      throw new TroupeError(
        'UNKNOWN_ENTITY',
        `actor ${name} runs only on nodes with the role ${role}, which node ${node} lacks. To reach it from any node, make it a singleton, or register it with the receptionist`,
      )
    throw new TroupeError(
      'UNKNOWN_ENTITY',
      `the app on node ${node} lists no ${kind} named ${name}; add it to ${list} in defineApp. Listed: ${[...listed.keys()].join(', ') || 'none'}`,
    )
  }
  return (definition, id, options) => {
    const name = definition?.name
    if (typeof name !== 'string') {
      const message =
        'the second argument of refOf must come from actor(), EntityType.create() or entity()'
      throw new TroupeError('INVALID_DEFINITION', message)
    }
    if (isMirror(definition)) return syncOf(definition)
    if (definition instanceof Definition) {
      const byId = find(stored, name, 'entity()')
      return id === undefined ? byId : byId(id, options)
    }
    if (isActorDefinition(definition) !== (id === undefined)) {
      const problem = id === undefined ? 'is an entity type; pass an' : 'is an actor(); pass no'
      throw new TroupeError('INVALID_ENTITY_ID', `${name} ${problem} id to refOf`)
    }
    return id === undefined ? find(actors, name, 'actor()') : find(sharded, name, 'EntityType')(id)
  }
}
