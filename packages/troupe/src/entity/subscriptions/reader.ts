import { mistakeLog, RateLimitedLog } from '@troupe/actor/spi'
import type { Execution } from '../../crash-guard/guard.ts'
import type { Definition, Handler } from '../../api/entity.ts'
import { TroupeError } from '../../errors.ts'
import { decode, encode } from '../../values.ts'
import type { Environment } from '../environment.ts'
import { toFailure } from '../../record/failure.ts'
import { type Holder, Holding } from '../../record/memory.ts'
import type { Outcome } from '../../record/protocol.ts'
import { validate } from '../validation.ts'
import { checkListed, noCaller } from './access.ts'
import { Frozen } from './frozen.ts'
import { Presence } from './presence.ts'
import type { User, View } from '../../api/live-types.ts'

interface Owner {
  readonly environment: Environment
  readonly definition: Definition
  readonly id: string
}

/** A query, method or stream request with validated arguments. */
export interface Use extends Execution {
  readonly values: readonly unknown[]
  readonly user: Frozen | undefined
}

export interface Evaluation {
  readonly outcome: Outcome
  /**
   * Whether the query read `self.caller` or `self.hasCaller`. If not, callers with the same arguments can share the
   * outcome.
   */
  readonly readsCaller: boolean
  readonly readsWatchers: boolean
}

/**
 * Runs one entity's queries and access rules. Each `state` parameter is encoded, or undefined if no state is stored.
 */
export class Reader implements Holder {
  readonly presence: Presence = new Presence()
  readonly #owner: Owner
  /** The two most recently decoded states: typically the durable state and the state awaiting a write. */
  #views: readonly Frozen[] = []
  readonly #holding = new Holding(this)

  constructor(owner: Owner) {
    this.#owner = owner
  }

  release(): true {
    this.#owner.environment.memory.free(this.#holding)
    this.#views = []
    return true
  }

  #check(use: Omit<Use, 'values'>, args: string): readonly unknown[] | Promise<readonly unknown[]> {
    const { definition, environment } = this.#owner
    if (use.user !== undefined) checkListed(definition, use.name, args)
    const schemas = definition.schemas.get(use.name)
    const values = decode(args) as unknown[]
    if (schemas === undefined) return values
    const label = `${definition.name}.${use.name}`
    return environment.guard.run(use, () => validate(schemas, values, label))
  }

  /**
   * Decodes and validates arguments. For an asynchronous schema, returns a promise that rejects if `methodTimeout`
   * passes first.
   */
  validateInTime(
    use: Omit<Use, 'values'>,
    args: string,
  ): readonly unknown[] | Promise<readonly unknown[]> {
    const values = this.#check(use, args)
    if (!(values instanceof Promise)) return values
    const { definition, environment } = this.#owner
    const { methodTimeoutMs } = definition
    return new Promise((resolve, reject) => {
      const cancel = environment.timers.after(methodTimeoutMs, () => {
        const message = `the schema of ${use.name} of ${use.entity} did not finish within its methodTimeout of ${methodTimeoutMs} ms`
        reject(new TroupeError('METHOD_TIMED_OUT', message))
      })
      void values.then(resolve, reject).finally(cancel)
    })
  }

  /** Runs the access rule for a user. A rule that throws denies access. */
  allows(use: Use, state: string | undefined): boolean {
    if (use.user === undefined) return true
    try {
      const rule = this.#owner.definition.access.get(use.name)
      return rule !== undefined && this.#run(rule, use, this.#selfOf(use, state)) === true
    } catch (error) {
      const { environment, definition, id } = this.#owner
      // A rule may throw to deny access. An asynchronous rule, however, is a programming mistake that denies access to
      // everyone.
      const isMistake = error instanceof TroupeError && error.code === 'INVALID_DEFINITION'
      const subject = `${definition.name}.${use.name}`
      const log = isMistake
        ? mistakeLog(environment.system, { log: this.#log, subject })
        : this.#log
      log.error(
        { entity: definition.name, id, method: use.name, err: error },
        'access rule failed, so the caller was refused',
      )
      return false
    }
  }

  evaluate(use: Use, state: string | undefined): Evaluation {
    const self = this.#selfOf(use, state)
    let outcome: Outcome
    try {
      const query = this.#owner.definition.query(use.name)
      outcome = { type: 'Result', value: encode(this.#run(query, use, self), 'result') }
    } catch (error) {
      outcome = toFailure(error)
      if (outcome.kind === 'Other') this.logError(use, error, 'query threw an unexpected error')
    }
    return { outcome, readsCaller: self.readsCaller, readsWatchers: self.readsWatchers }
  }

  #run(code: Handler, use: Use, self: SharedSelf): unknown {
    const { guard, memory } = this.#owner.environment
    let result: unknown
    try {
      result = guard.run(use, () => code(self as never, ...use.values))
    } finally {
      // For the older state, also count its encoded text, which only this cache keeps in memory.
      const [newer, older] = this.#views
      const bytes = (newer?.bytes ?? 0) + (older ? older.bytes + older.text.length : 0)
      memory.use(this.#holding, 'Cache', bytes)
    }
    if (!(result instanceof Promise)) return result
    result.catch(() => {})
    const message = `a query or access rule must be synchronous, and that of ${use.name} returned a promise; use a method for work that awaits, and remove async here`
    throw new TroupeError('INVALID_DEFINITION', message)
  }

  #selfOf({ user }: Use, stored: string | undefined): SharedSelf {
    const text = stored ?? this.#owner.definition.initialState
    let view = this.#views.find((each) => each.text === text)
    if (view === undefined) this.#views = [(view = new Frozen(text)), ...this.#views.slice(0, 1)]
    return new SharedSelf(this.#owner, view, user, this.presence)
  }

  /** Logs an error, rate-limited because users can trigger it. */
  logError({ name }: Pick<Use, 'name'>, err: unknown, phrase: string): void {
    const { definition, id } = this.#owner
    this.#log.error({ entity: definition.name, id, method: name, err }, phrase)
  }

  get #log(): RateLimitedLog {
    const { system } = this.#owner.environment
    const log = logs.get(system) ?? new RateLimitedLog(system.log, system.platform.clock)
    logs.set(system, log)
    return log
  }
}

/** One rate-limited log per node, because a faulty rule or query fails for every subscriber. */
const logs = new WeakMap<object, RateLimitedLog>()

class SharedSelf implements View<unknown> {
  readsCaller = false
  readsWatchers = false
  readonly #owner: Owner
  readonly #view: Frozen
  readonly #user: Frozen | undefined
  readonly #presence: Presence
  #state: { readonly value: unknown } | undefined

  constructor(owner: Owner, view: Frozen, user: Frozen | undefined, presence: Presence) {
    this.#owner = owner
    this.#view = view
    this.#user = user
    this.#presence = presence
  }

  get state(): unknown {
    return (this.#state ??= { value: this.#view.value }).value
  }

  get id(): string {
    return this.#owner.id
  }

  get hasCaller(): boolean {
    this.readsCaller = true
    return this.#user !== undefined
  }

  get caller(): User {
    if (!this.hasCaller) throw noCaller()
    return this.#user?.value as User
  }

  get watchers(): readonly User[] {
    this.readsWatchers = true
    return this.#presence.users
  }

  now(): number {
    return this.#owner.environment.timers.now()
  }
}
