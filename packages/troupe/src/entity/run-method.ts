import { handleObserved } from '@troupe/actor/spi'
import type { Execution } from '../crash-guard/guard.ts'
import { TroupeError } from '../errors.ts'
import { decode, encode } from '../values.ts'
import { toError, toFailure } from '../record/failure.ts'
import type { Run } from '../record/history/call-history.ts'
import { forbidden } from './subscriptions/access.ts'
import { Frozen } from './subscriptions/frozen.ts'
import { busy, type Call, kindOf, NOTHING, type Reply } from '../record/protocol.ts'
import type { Running, StoredEntity } from './stored-entity.ts'
import type { Recording } from './timeline/recorder.ts'
import { type Cause, isReminder, Transaction, WAITS_FOR_MEMBERS } from './transaction.ts'
import { validate } from './validation.ts'

/** Commits or discards the changes of a run. Nothing may be awaited between this and remembering the outcome. */
export type Settle = () => Run

/** The function of a task's commit, which runs in place of a method. */
export interface Code extends Pick<Execution, 'attemptId'> {
  readonly invoke: (self: Transaction) => unknown
  readonly recording: Recording | undefined
}

/** One attempt of a call, send or reminder, or a task's commit. */
export class MethodRun implements Execution {
  readonly isRetry: boolean
  /** The stored reply, which takes the place of the method once the access rule has allowed the call. */
  earlier: Reply | undefined
  readonly #entity: StoredEntity
  readonly #cause: Cause
  readonly #code: Code | undefined
  #recording: Recording | undefined

  constructor(entity: StoredEntity, cause: Cause, isRetry: boolean, code?: Code) {
    this.#code = code
    this.#entity = entity
    this.#cause = cause
    this.isRetry = isRetry
  }

  get entity(): string {
    return this.#entity.storeId
  }

  get name(): string {
    return isReminder(this.#cause) ? this.#cause.name : this.#cause.method
  }

  get attemptId(): string {
    const cause = this.#cause
    if (this.#code !== undefined) return this.#code.attemptId
    // A callback can end the node after the commit, and the next occurrence has another call id.
    if (isReminder(cause)) return `reminder/${cause.key}`
    return (cause.attemptKey ?? cause.key)?.id ?? `${cause.caller}.${cause.sequence}`
  }

  /** Runs the application's code under its timeout. Synchronous code needs no promise. */
  start(chain: readonly string[] | undefined): Settle | Promise<Settle> {
    this.#recording = this.#code?.recording ?? this.#record()
    const self = new Transaction(this.#entity, this.#cause, chain, this.isRetry, this.#recording)
    let result: unknown
    try {
      result = this.#isStoredWork ? this.#invokeInTrace(self) : this.#invoke(self)
      if (typeof (result as Promise<unknown> | undefined)?.then !== 'function')
        return this.#returned(self, result)
    } catch (error) {
      return () => this.#fail(self, error)
    }
    const entity = this.#entity
    const { environment, definition } = entity.owner
    return new Promise((resolve) => {
      const running: Running = (entity.running = {
        name: this.name,
        startedAt: entity.now(),
        abort: (reason) => self.abort(reason),
        interrupt: (reason) => {
          self.end(reason)
          end(() => this.#unchanged(busy(reason)))
        },
      })
      const end = (settle: Settle | Promise<Settle>): void => {
        if (entity.running === running) entity.running = undefined
        cancel()
        resolve(settle)
      }
      // With jitter, one of two entities that wait for each other gives way first, and the other finishes.
      const jitter = environment.system.platform.random.next() / 10
      const cancel = environment.timers.after(definition.methodTimeoutMs * (1 + jitter), () =>
        end(() => this.#timedOut(self)),
      )
      Promise.resolve(result).then(
        (value) => end(this.#returned(self, value)),
        (error: unknown) => end(() => this.#fail(self, error)),
      )
    })
  }

  #record(): Recording | undefined {
    const { owner } = this.#entity
    const { recorder } = owner.environment
    if (recorder === undefined) return undefined
    const cause = this.#cause
    return isReminder(cause) ? recorder.work(owner, 'reminder', cause) : recorder.call(owner, cause)
  }

  get #isStoredWork(): boolean {
    return isReminder(this.#cause) || kindOf(this.#cause) === 'Send' || this.#code !== undefined
  }

  #invokeInTrace(self: Transaction): unknown {
    const { definition, self: actor } = this.#entity.owner
    const message = { type: `${definition.name}.${this.name}` }
    return handleObserved(actor, message, this.#cause.trace, () => this.#invoke(self))
  }

  #invoke(self: Transaction): unknown {
    const cause = this.#cause
    const { definition, environment } = this.#entity.owner
    const { guard } = environment
    const code = this.#code
    if (code !== undefined) return guard.run(this, () => code.invoke(self))
    if (isReminder(cause))
      return guard.run(this, () => definition.reminder(cause.name)(self, cause.key))
    if (cause.user !== undefined) return this.#invokeForUser(self, cause)
    const method = definition.method(cause.method)
    const schemas = definition.schemas.get(cause.method)
    const run = (args: readonly unknown[]): unknown => guard.run(this, () => method(self, ...args))
    const args = decode(cause.args) as unknown[]
    if (schemas === undefined) return run(args)
    const label = `${definition.name}.${cause.method}`
    const checked = guard.run(this, () => validate(schemas, args, label))
    return checked instanceof Promise ? checked.then(run) : run(checked)
  }

  /** The rule sees the state that the method would see. */
  #invokeForUser(self: Transaction, { method: name, args, user }: Call): unknown {
    const entity = this.#entity
    const { definition, environment, reader } = entity.owner
    const { attemptId, isRetry } = this
    const use = {
      entity: entity.storeId,
      name,
      attemptId,
      isRetry,
      user: new Frozen(user as string),
    }
    const run = (values: readonly unknown[]): unknown => {
      if (!reader.allows({ ...use, values }, entity.record.state)) throw forbidden(name)
      const { earlier } = this
      if (earlier !== undefined) this.#recording?.repeated(earlier)
      if (earlier?.type === 'Failure') throw toError(earlier)
      if (earlier?.type === 'Result') return decode(earlier.value)
      try {
        const result = environment.guard.run(this, () => definition.method(name)(self, ...values))
        return result instanceof Promise ? result.catch(rethrowNested) : result
      } catch (error) {
        return rethrowNested(error)
      }
    }
    const checked = reader.validate(use, args)
    return checked instanceof Promise ? checked.then(run) : run(checked)
  }

  #returned(self: Transaction, result: unknown): Settle | Promise<Settle> {
    const succeed = (): Run => this.#succeed(self, result)
    const settle = this.isRetry ? (): Run => this.#guarded(succeed) : succeed
    const { needsReminders, needsWrite, unreadTasks } = self
    if (!needsReminders && !needsWrite && unreadTasks === undefined) return settle
    const entity = this.#entity
    return Promise.all([
      needsReminders ? entity.readReminders() : undefined,
      unreadTasks && entity.readTasks(unreadTasks),
      needsWrite ? entity.durable() : undefined,
    ]).then(() => settle)
  }

  /** A commit runs `tags` and encodes values, which can block too. The write that it starts is not followed. */
  #guarded(commit: () => Run): Run {
    const { entity, name, attemptId } = this
    const { guard } = this.#entity.owner.environment
    return guard.run({ entity, name, attemptId, isRetry: false }, commit)
  }

  #succeed(self: Transaction, result: unknown): Run {
    try {
      const isEmpty = result === undefined || this.#isStoredWork
      const reply: Reply = isEmpty ? NOTHING : { type: 'Result', value: encode(result, 'result') }
      const hasChanged = self.commit()
      this.#recording?.ended(reply, this.#entity)
      return { reply, hasChanged, hasCalled: self.hasCalled }
    } catch (error) {
      return this.#fail(self, error)
    }
  }

  #fail(self: Transaction, error: unknown): Run {
    self.end('the method has failed')
    if (self.mustWait) return this.#unchanged(busy(WAITS_FOR_MEMBERS))
    const reply = toFailure(error)
    if (reply.kind === 'Other') {
      const fields = { method: this.name, callId: self.callId, err: error }
      if (self.hasCaller)
        this.#entity.owner.reader.logError(
          this,
          error,
          'method threw an unexpected error for a user',
        )
      else
        this.#entity.log.error(
          fields,
          'method threw an unexpected error; its changes were discarded',
        )
    }
    return this.#unchanged(reply, error)
  }

  #unchanged(reply: Reply, thrown?: unknown): Run {
    this.#recording?.ended(reply, this.#entity, thrown)
    return { reply, hasChanged: false }
  }

  #timedOut(self: Transaction): Run {
    const { name: method } = this
    const { storeId, owner, log } = this.#entity
    const { openCalls } = self
    const reason = `${method} of ${storeId} did not finish within its methodTimeout of ${owner.definition.methodTimeoutMs} ms`
    self.end(reason)
    log.warn({ method, openCalls }, 'method exceeded methodTimeout; its changes were discarded')
    // The other entity may be failing over, or waiting for this one. A retry gets past both.
    const reply: Reply =
      openCalls > 0
        ? { type: 'Retry', reason: `${reason} while it waited for another entity` }
        : toFailure(new TroupeError('METHOD_TIMED_OUT', `${reason}; its changes were discarded`))
    return this.#unchanged(reply)
  }
}

/** These codes would blame the user for a call that the method has made, and show it that call's schema. */
function rethrowNested(error: unknown): never {
  const code = error instanceof TroupeError ? error.code : undefined
  if (code !== 'INVALID_ARGUMENTS' && code !== 'IDEMPOTENCY_KEY_REUSED') throw error
  throw new Error(`a call or send of the method failed with ${code}: ${(error as Error).message}`, {
    cause: error,
  })
}
