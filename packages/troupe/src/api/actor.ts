import type { Behavior } from '@troupe/actor'
import { checkKnownOptions, isRuntimeName } from '@troupe/actor/spi'
import { TroupeError } from '../errors.ts'
import { checkName } from './entity.ts'
import type { NodeContext } from './node-context.ts'
import { checkRole } from './roles.ts'

/** Options of `actor`. */
export interface ActorOptions {
  /** Runs one instance in the cluster, on the oldest eligible node. Default false: one instance on each node. */
  readonly singleton?: boolean | undefined
  /** The role that a node needs to run this actor. Default: any node. */
  readonly role?: string | undefined
  /**
   * The mailbox limit. Further messages are dropped, and their asks normally fail with MAILBOX_FULL. Default: no limit.
   */
  readonly mailboxCapacity?: number | undefined
  /**
   * How long a singleton may process its mailbox before moving to another node, in milliseconds. Remaining messages go
   * to the new instance. Default 10 s.
   */
  readonly stopTimeoutMs?: number | undefined
  /**
   * The most messages that each node buffers for a singleton while no instance runs. Default 50,000. The default limit
   * drops to 1,000 once no instance has run for 30 s, unless a node is leaving the cluster.
   */
  readonly bufferSize?: number | undefined
}

/** The result of `actor()`. List it in the `actors` of `defineApp`, and get its ref with `refOf`. */
export interface ActorDefinition<in M> {
  /** Identifies the actor in tests, commands and diagrams. */
  readonly name: string
  /** Creates the actor's behavior. Called at each start and restart. */
  readonly create: (node: NodeContext) => Behavior<M>
  /** Whether the cluster runs one instance, instead of one on each node. */
  readonly isSingleton: boolean
  /** The role that a node needs to run the actor. */
  readonly role?: string
  /** The maximum number of queued messages, if limited. */
  readonly mailboxCapacity: number | undefined
  /** How long a singleton may process its mailbox before moving to another node. */
  readonly stopTimeoutMs?: number
  /** How many messages each node buffers while no singleton instance runs. */
  readonly bufferSize?: number
}

/**
 * Defines an actor that runs on each node, or once in the cluster. A per-node actor starts after the app's `deps` are
 * created and before the app's `setup` runs. After a failure the actor restarts: `create` runs again, and the ref and
 * mailbox stay. List the actor in {@link defineApp}, and reach it with {@link refOf}.
 *
 * @example
 * ```ts
 * const Mailer = actor<Mail>('mailer', () => mailer())
 * const Billing = actor<Bill>('billing', () => billing(), { singleton: true })
 * export default defineApp({ name: 'shop', actors: [Mailer, Billing] })
 * ```
 */
export function actor<M>(
  name: string,
  create: (node: NodeContext) => Behavior<M>,
  options: ActorOptions = {},
): ActorDefinition<M> {
  checkName(name, 'an actor')
  checkKnownOptions(options, OPTIONS, TroupeError)
  const { singleton = false, mailboxCapacity, role } = options
  if (role !== undefined) checkRole(role, `actor ${name}`, 'INVALID_DEFINITION')
  if (typeof create !== 'function' || Object(create)[Symbol.toStringTag] === 'AsyncFunction')
    throw invalid(
      `actor ${name} needs a synchronous function that returns a behavior: actor('${name}', () => Behaviors.receive(…)). To await something at its start, use Behaviors.withResource`,
    )
  if (typeof singleton !== 'boolean')
    throw invalid(`singleton of actor ${name} must be true or false, got ${String(singleton)}`)
  if (isRuntimeName(name, singleton))
    throw invalid(`the name ${name} is reserved for the runtime's own actors; rename the actor`)
  if (
    mailboxCapacity !== undefined &&
    !(Number.isSafeInteger(mailboxCapacity) && mailboxCapacity >= 1)
  )
    throw invalid(
      `mailboxCapacity of actor ${name} must be a whole number of at least 1, got ${mailboxCapacity}`,
    )
  const limits: { stopTimeoutMs?: number; bufferSize?: number } = {}
  for (const [option, max] of SINGLETON_LIMITS) {
    const value = options[option]
    if (value === undefined) continue
    if (!singleton)
      throw invalid(
        `${option} of actor ${name} applies only to a singleton; add singleton: true, or remove it`,
      )
    if (!(Number.isSafeInteger(value) && value >= 0 && value <= max))
      throw invalid(
        `${option} of actor ${name} must be a whole number from 0 to ${max}, got ${value}`,
      )
    limits[option] = value
  }
  return { name, create, isSingleton: singleton, mailboxCapacity, ...limits, ...(role && { role }) }
}

const OPTIONS = {
  singleton: true,
  role: true,
  mailboxCapacity: true,
  stopTimeoutMs: true,
  bufferSize: true,
} as const
const SINGLETON_LIMITS = [
  ['stopTimeoutMs', 3_600_000],
  ['bufferSize', 1_000_000],
] as const

export function isActorDefinition(value: unknown): value is ActorDefinition<never> {
  return typeof (value as ActorDefinition<never> | undefined)?.isSingleton === 'boolean'
}

/**
 * Validates an app's `actors`. Names must differ from each other and from `typeNames`, because commands and message
 * filters accept both actor and entity type names.
 */
export function checkActors(actors: unknown, typeNames: readonly string[]): void {
  if (!Array.isArray(actors)) throw invalid('actors must be an array: actors: [Mailer, Billing]')
  const names = new Set<string>()
  for (const [index, each] of actors.entries()) {
    if (!isActorDefinition(each))
      throw invalid(`actors[${index}] must come from actor(); list an entity type in entities`)
    const { name } = each
    if (names.has(name)) throw invalid(`two actors are named ${name}; rename or remove one`)
    if (typeNames.includes(name))
      throw invalid(`an actor and an entity type are named ${name}; rename the actor`)
    names.add(name)
  }
}

function invalid(message: string): TroupeError {
  return new TroupeError('INVALID_DEFINITION', message)
}
