import { crdtTypeNamed } from '@troupe/crdt'
import { createdValues, ignoredResults, noteResult } from '@troupe/crdt/spi'
import type { Environment } from '../environment.ts'
import { ReplicatorError } from '../errors.ts'
import type { AnyKey } from '../key.ts'
import { isRuntimeKey } from '../settings.ts'

/** Runs the app's callback of one update, and diagnoses its mistakes. */
export class UpdateMisuseDetector {
  readonly #env: Environment
  readonly #ignoredCountAtStart = ignoredResults
  #argument: object | undefined
  #returned: unknown
  #hasCreatedCrdt = false

  constructor(env: Environment) {
    this.#env = env
  }

  run(modify: (value: never) => unknown, value: never): void {
    const { counters } = this.#env
    const created = createdValues
    // Count nested updates and derived reads, so that the CRDTs they create are not blamed on the callback.
    const calls = counters.updates + counters.derivedReads
    this.#returned = modify((this.#argument = value))
    this.#hasCreatedCrdt =
      createdValues !== created && calls === counters.updates + counters.derivedReads
  }

  /** Warns of a callback that tried to replace its argument. Throws ASYNC_UPDATE if it returned a promise. */
  reportMistakes({ name }: AnyKey, hasChanged: boolean): void {
    if (!hasChanged && this.#argument !== undefined) noteResult(this.#returned, this.#argument)
    if (ignoredResults !== this.#ignoredCountAtStart)
      this.#env.callbackLog?.warn(
        { key: name },
        "update's callback returned another CRDT, which is ignored. In data.update and in a map's update, copy its items into the callback's argument, as with add or put",
      )
    else if (!hasChanged && this.#hasCreatedCrdt && !isRuntimeKey(name))
      this.#env.suspicionLog?.warn(
        { key: name },
        "update's callback created a CRDT and did not change its argument. Assigning to the parameter stores nothing: call its methods",
      )
    if (this.#returned instanceof Promise) throw asyncUpdateError(name)
  }
}

/** Warns in tests if a new key's custom CRDT type is missing from the setting `types`. */
export function warnIfTypeUnlisted(env: Environment, { name, type: { typeName } }: AnyKey): void {
  if (env.tracer === undefined || crdtTypeNamed(typeName) !== undefined) return
  if (env.settings.types.some((type) => type.typeName === typeName)) return
  env.adviceLog?.warn(
    { key: name, type: typeName },
    'custom CRDT type is not listed, so a new process refuses its values until it creates such a key. Add it to settings.replicator.types',
  )
}

/** Creates the error for an async callback, whose changes after an `await` would silently stay local. */
function asyncUpdateError(name: string): ReplicatorError {
  return new ReplicatorError(
    'ASYNC_UPDATE',
    `the update callback for ${name} must be synchronous: it returned a promise, and later changes are not replicated. Await before calling update()`,
  )
}
