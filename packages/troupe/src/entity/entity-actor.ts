import { type ActorRef, type Behavior, Behaviors, type Next } from '@troupe/actor'
import { limitHandlers } from '@troupe/actor/spi'
import { type EntityContext, EntityType } from '@troupe/sharding'
import type { Definition } from '../entity.ts'
import { TroupeError } from '../errors.ts'
import { decode, encode } from '../values.ts'
import type { Environment } from './environment.ts'
import { inspect } from './inspection.ts'
import {
  type Call,
  CLIENT_KEY,
  type Command,
  fromStored,
  IDEMPOTENCY_KEY,
  type Reply,
  toStored,
  UNTIL_RELEASED,
} from './protocol.ts'
import { toFailure } from './failure.ts'
import { RECEIPTS_MAX } from './receipt-log.ts'
import { postpone, qualified } from './record.ts'
import type { Known } from './sessions.ts'
import { type Owner, reminderId, StoredEntity, storeFailure } from './stored-entity.ts'
import { Transaction } from './transaction.ts'
import { validate } from './validation.ts'

/** The sharded actor type that runs a definition. */
export function entityType(environment: Environment, definition: Definition): EntityType<Command> {
  const behavior = (entity: EntityContext): Behavior<Command> =>
    Behaviors.setup((context) => {
      // Loads, writes and methods have their own timeouts, which fail one call and not the actor.
      limitHandlers(
        context,
        3 * definition.methodTimeoutMs + environment.persistence.settings.recoveryTimeoutMs,
      )
      const actor = new EntityActor(environment, definition, entity, context.self)
      return Behaviors.receive(
        (command) => actor.receive(command),
        (signal) => {
          if (signal.type === 'PostStop') actor.stopped()
          return Behaviors.same
        },
      )
    })
  return EntityType.create<Command>(definition.name, behavior, { stopMessage: { type: 'Stop' } })
}

interface Run {
  readonly reply: Reply
  readonly hasChanged: boolean
}

/** Runs the calls and reminders of one entity, one at a time. A synchronous method needs no promise. */
class EntityActor implements Owner {
  readonly environment: Environment
  readonly definition: Definition
  readonly id: string
  readonly epoch: number
  readonly #context: EntityContext
  readonly #self: ActorRef<Command>
  #entity: StoredEntity | undefined
  #isOver = false

  constructor(
    environment: Environment,
    definition: Definition,
    context: EntityContext,
    self: ActorRef<Command>,
  ) {
    this.environment = environment
    this.definition = definition
    this.id = context.id
    this.epoch = context.epoch
    this.#context = context
    this.#self = self
  }

  receive(command: Command): Next<Command> {
    const entity = this.#entity
    if (command.type === 'Stop') {
      return entity?.close().then(() => Behaviors.stopped) ?? Behaviors.stopped
    }
    const isReady =
      command.type === 'Call' &&
      entity !== undefined &&
      entity.failure === undefined &&
      !entity.isSaturated &&
      (entity.reminders.size === 0 || entity.nextReminderAt > entity.now())
    const pending = isReady ? this.#call(entity, command) : this.#prepareAndHandle(command)
    return pending?.then(() => Behaviors.same) ?? Behaviors.same
  }

  fenced(newerEpoch: number): void {
    if (this.#isOver) return
    this.#isOver = true
    const id = qualified(this.definition.name, this.id)
    this.environment.persistence.fenced(id, this.#self.path, this.epoch, newerEpoch)
    this.#context.passivate()
  }

  stopped(): void {
    this.#isOver = true
    this.#entity?.discard({ type: 'Retry', reason: 'the entity has stopped' })
  }

  async #prepareAndHandle(command: Exclude<Command, { type: 'Stop' }>): Promise<void> {
    let entity: StoredEntity
    try {
      entity = await this.#load()
    } catch (error) {
      if ('replyTo' in command) command.replyTo.tell(storeFailure(error))
      return
    }
    switch (command.type) {
      case 'Call':
        // A call after a deadline sees its effect, even if the scheduler is late.
        await this.#runReminders(entity, command.chain)
        return this.#call(entity, command)
      case 'Wake':
        await this.#runReminders(entity, undefined)
        entity.deliver()
        if (entity.state === undefined) entity.changed()
        return respond(entity, command.replyTo, NOTHING)
      case 'Inspect':
        return respond(entity, command.replyTo, { type: 'Result', value: inspect(entity) })
      case 'Release':
        return entity.release(command.keys)
    }
  }

  async #load(): Promise<StoredEntity> {
    const before = this.#entity
    if (before?.isSaturated) await before.durable()
    if (before !== undefined && before.failure === undefined) return before
    const entity = this.#isOver ? undefined : await StoredEntity.load(this)
    if (entity === undefined || this.#isOver)
      throw new Error('the entity is moving to another node')
    // The unconfirmed write may still arrive. Taking its revision first makes the store refuse it.
    if (before?.failure?.type === 'Retry') entity.changed()
    entity.deliver()
    return (this.#entity = entity)
  }

  #call(entity: StoredEntity, call: Call): Promise<void> | undefined {
    const now = entity.now()
    const known = entity.sessions.find(call, now)
    const reply = entity.failure ?? earlierReply(entity, call, known, now)
    if (reply !== undefined) return respond(entity, call.replyTo, reply)
    if (typeof known === 'object')
      return conclude(entity, call, { reply: known.reply, hasChanged: false }, now)
    const { key, method: name } = call
    const self = new Transaction(entity, call, call.chain)
    const outcome = this.#run(entity, self, name, key?.until !== UNTIL_RELEASED, () => {
      const method = this.definition.method(name)
      const schemas = this.definition.schemas.get(name)
      const args = decode(call.args) as unknown[]
      if (schemas === undefined) return method(self, ...args)
      const label = `${this.definition.name}.${name}`
      return validate(schemas, args, label).then((checked) => method(self, ...checked))
    })
    const finish = (run: Run): undefined => {
      // Nested calls may have changed other entities, and a second run could choose different ones.
      const isFinal =
        self.hasCalled && run.reply.type === 'Result' && key?.id.startsWith(IDEMPOTENCY_KEY)
      conclude(entity, call, isFinal ? { ...run, hasChanged: true } : run, now)
    }
    // The change and its call id must enter the same write, so nothing is awaited between them.
    return outcome instanceof Promise
      ? outcome.then((settle) => finish(settle()))
      : finish(outcome())
  }

  async #runReminders(entity: StoredEntity, chain: Call['chain']): Promise<void> {
    const startedAt = entity.now()
    if (entity.nextReminderAt > startedAt) return
    const due = [...entity.reminders.values()].filter(({ dueAt }) => dueAt <= startedAt)
    for (const reminder of due.sort((a, b) => a.dueAt - b.dueAt)) {
      if (entity.failure || entity.now() - startedAt > this.definition.methodTimeoutMs) break
      if (entity.reminders.get(reminderId(reminder)) !== reminder) continue
      const { name, key } = reminder
      const self = new Transaction(entity, reminder, chain)
      const settle = await this.#run(entity, self, name, false, () =>
        this.definition.reminder(name)(self, key),
      )
      const { reply } = settle()
      if (reply.type === 'Result') {
        this.environment.metrics.reminders++
        continue
      }
      postpone(reminder, reply.type === 'Retry' ? reply.reason : reply.message, entity.now())
      entity.changed()
      this.environment.metrics.reminderFailures++
      const { failures, lastError: reason } = reminder
      entity.log.warn({ reminder: name, failures, reason }, 'reminder failed; it will be retried')
    }
    entity.nextReminderAt = Math.min(...Array.from(entity.reminders.values(), ({ dueAt }) => dueAt))
  }

  /** Runs application code under its timeout. The returned function commits or discards its changes. */
  #run(
    entity: StoredEntity,
    self: Transaction,
    name: string,
    hasResult: boolean,
    code: () => unknown,
  ): (() => Run) | Promise<() => Run> {
    const fail = (error: unknown): Run => {
      self.end()
      const reply = toFailure(error)
      if (reply.kind === 'Other') {
        const fields = { method: name, callId: self.callId, err: error }
        entity.log.error(fields, 'method threw an unexpected error; its changes were discarded')
      }
      return { reply, hasChanged: false }
    }
    const succeed = (result: unknown): Run => {
      try {
        const isEmpty = !hasResult || result === undefined
        const reply: Reply = isEmpty ? NOTHING : { type: 'Result', value: encode(result, 'result') }
        const hasChanged = self.commit()
        self.end()
        return { reply, hasChanged }
      } catch (error) {
        return fail(error)
      }
    }
    let result: unknown
    try {
      result = code()
      if (typeof (result as Promise<unknown> | undefined)?.then !== 'function')
        return () => succeed(result)
    } catch (error) {
      return () => fail(error)
    }
    return new Promise((resolve) => {
      const { timers, system } = this.environment
      // With jitter, one of two entities that wait for each other gives way first, and the other finishes.
      const timeoutMs = this.definition.methodTimeoutMs * (1 + system.platform.random.next() / 10)
      const cancel = timers.after(timeoutMs, () =>
        resolve(() => this.#timedOut(entity, self, name)),
      )
      void Promise.resolve(result)
        .then(
          (value) => resolve(() => succeed(value)),
          (error: unknown) => resolve(() => fail(error)),
        )
        .then(cancel)
    })
  }

  #timedOut(entity: StoredEntity, self: Transaction, method: string): Run {
    self.end()
    const { openCalls } = self
    entity.log.warn(
      { method, openCalls },
      'method exceeded methodTimeout; its changes were discarded',
    )
    const reason = `${method} of ${entity.storeId} did not finish within its methodTimeout of ${this.definition.methodTimeoutMs} ms`
    // The other entity may be failing over, or waiting for this one. A retry gets past both.
    const reply: Reply =
      openCalls > 0
        ? { type: 'Retry', reason: `${reason} while it waited for another entity` }
        : toFailure(new TroupeError('METHOD_TIMED_OUT', `${reason}; its changes were discarded`))
    return { reply, hasChanged: false }
  }
}

/** Remembers the outcome of a call, and replies when that is durable. */
function conclude(
  entity: StoredEntity,
  call: Call,
  { reply, hasChanged }: Run,
  now: number,
): undefined {
  if (reply.type === 'Retry') return respond(entity, call.replyTo, reply)
  const { key } = call
  // A send counts even without a change: repeated after later sends, it might change something.
  const isApplied = hasChanged || (reply.type === 'Result' && key?.until === UNTIL_RELEASED)
  // Another attempt of a retried call may still arrive. It must not succeed after the caller was refused.
  const isStored =
    isApplied ||
    (call.isRetry && (reply.type === 'Failure' || reply.value.length <= REFUSAL_LENGTH_MAX))
  entity.sessions.add(call, reply, isStored, now)
  if (key !== undefined && (isApplied || (isStored && key.id.startsWith(CLIENT_KEY)))) {
    entity.receipts.add({ ...key, value: toStored(reply) })
  }
  if (isStored) entity.changed()
  respond(entity, call.replyTo, isStored || call.isRetry ? reply : { ...reply, isVolatile: true })
}

/** A longer result without a change is taken for a read, which is not worth storing. */
const REFUSAL_LENGTH_MAX = 4_096

function respond(entity: StoredEntity, replyTo: ActorRef<Reply>, reply: Reply): undefined {
  entity.whenDurable((failure) => replyTo.tell(failure ?? reply))
}

/** The reply for a call that must not run: a retry, or one whose id cannot be tracked. */
function earlierReply(
  entity: StoredEntity,
  call: Call,
  known: Known | 'Expired' | undefined,
  now: number,
): Reply | undefined {
  if (known === 'Expired') {
    const message = `the call reached ${entity.storeId} after its deadline, and an earlier attempt may have been applied; check the nodes for clock skew`
    return toFailure(new TroupeError('CALL_EXPIRED', message))
  }
  if (known?.isStored) return known.reply
  if (call.key === undefined) return undefined
  const receipt = entity.receipts.find(call.key.id, now)
  if (receipt === undefined) {
    if (entity.receipts.hasRoom(now)) return undefined
    const message = `${entity.storeId} already remembers ${RECEIPTS_MAX} call ids, so the call was not run; retry later, or spread the calls over more entities`
    return toFailure(new TroupeError('TOO_MANY_CALL_IDS', message))
  }
  if (receipt.fingerprint === call.key.fingerprint) return fromStored(receipt.value)
  const message = `this idempotency key was already used on ${entity.storeId} with another method or other arguments; use a new key for a new call`
  return toFailure(new TroupeError('IDEMPOTENCY_KEY_REUSED', message))
}

const NOTHING: Reply = { type: 'Result', value: encode(undefined, 'result') }
