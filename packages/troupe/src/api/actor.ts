import type { Behavior } from '@troupe/actor'
import { checkNames, isRuntimeName } from '@troupe/actor/spi'
import { TroupeError } from '../errors.ts'
import { checkName } from './entity.ts'
import type { NodeContext } from './node-context.ts'

/** Options of `actor`. */
export interface ActorOptions {
  /** Runs one instance in the cluster, on its oldest node. Default false: one instance on each node. */
  readonly singleton?: boolean | undefined
  /** The most messages that wait. Further ones are dropped, and their asks fail with MAILBOX_FULL. Default: no limit. */
  readonly mailboxCapacity?: number | undefined
}

/** A result of `actor`. List it in the `actors` of `defineApp`, and get its ref with `refOf`. */
export interface ActorDefinition<in M> {
  /** Identifies the actor in tests, commands and diagrams. */
  readonly name: string
  /** Returns the behavior, at each start and restart. */
  readonly create: (node: NodeContext) => Behavior<M>
  /** Whether the cluster runs one instance, instead of one on each node. */
  readonly isSingleton: boolean
  /** The most messages that wait, if there is a limit. */
  readonly mailboxCapacity: number | undefined
}

/**
 * Defines an actor that runs on each node, or once in the cluster. It starts after the app's dependencies and before
 * its `setup`. After a failure it restarts with backoff: `create` runs again, and the ref and mailbox stay.
 *
 * @example
 * ```ts
 * const Mailer = actor<Mail>('mailer', () => mailer())
 * const Billing = actor<Bill>('billing', () => billing(), { singleton: true })
 * export default defineApp({ name: 'shop', entities: {}, actors: [Mailer, Billing] })
 * ```
 */
export function actor<M>(
  name: string,
  create: (node: NodeContext) => Behavior<M>,
  options: ActorOptions = {},
): ActorDefinition<M> {
  checkName(name, 'an actor')
  checkNames(options, { singleton: true, mailboxCapacity: true }, TroupeError)
  const { singleton = false, mailboxCapacity } = options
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
  return { name, create, isSingleton: singleton, mailboxCapacity }
}

export function isActorDefinition(value: unknown): value is ActorDefinition<never> {
  return typeof (value as ActorDefinition<never> | undefined)?.isSingleton === 'boolean'
}

/** Commands and message filters take the name of an actor or of an entity type, so all names must differ. */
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
