import type { TimerService } from '@troupe/actor'
import type { Crdt } from '@troupe/crdt'
import type { AnySource } from '../dataflow/derived.ts'
import { ReplicatorError } from '../errors.ts'
import type { Replicated } from '../key.ts'
import type { Replicator } from '../replicator.ts'
import { waitWithTimeout, type WaitOptions } from '../subscriptions/waiting.ts'

/**
 * A state that the value must include, or a predicate that stays true once satisfied. Derived values support only
 * predicates, because they have no write history.
 */
export type Threshold<View> = View | ((view: View) => boolean)

/** A source and the threshold to wait for. */
export interface Passing<View> {
  /** A key or a derived value. */
  readonly source: Replicated<View>
  /** A state that the value must include, or a predicate that stays true once satisfied. */
  readonly threshold: Threshold<View>
}

/** The first source to pass its threshold, and its value. */
export interface Passed<View> {
  /** The source, as the caller passed it. */
  readonly source: Replicated<View>
  /** The replica itself, not a copy. */
  readonly value: View
}

/**
 * Waits until any of the local values passes its threshold (Lasp; LVars, Kuper and Newton 2013). Values only grow, so a
 * passed threshold stays passed, eventually on all replicas.
 */
export function waitForThreshold<View>(
  replicator: Replicator,
  timers: TimerService,
  waits: readonly Passing<View>[],
  options: WaitOptions,
): Promise<Passed<View>> {
  const names = waits.map(({ source }) => source.name).join(', ')
  const late = (): Error =>
    new ReplicatorError(
      'THRESHOLD_NOT_REACHED',
      `${names} has not passed the threshold within ${options.timeoutMs} ms`,
    )
  return waitWithTimeout(timers, options, late, (resolve, reject) => {
    const possible = new Set(waits)
    const endings: (() => void)[] = []
    const end = (): void => {
      for (const each of endings) each()
    }
    const begin = (wait: Passing<View>): (() => void) =>
      watchThreshold(replicator, wait, (outcome) => {
        if (outcome.type === 'Passed') resolve({ source: wait.source, value: outcome.value })
        else if (outcome.type === 'Threw') reject(outcome.error)
        else if (possible.delete(wait) && possible.size === 0) reject(keyDeletedError(names))
      })
    try {
      for (const wait of waits) endings.push(begin(wait))
    } catch (error) {
      end()
      throw error
    }
    return end
  })
}

/** The result of a threshold check. None is reported while the value is below the threshold. */
export type Outcome<View> =
  | { readonly type: 'Passed'; readonly value: View }
  | { readonly type: 'Deleted' }
  | { readonly type: 'Threw'; readonly error: unknown }

/** Checks the threshold now and after each change. Returns a cancel function. */
export function watchThreshold<View>(
  replicator: Replicator,
  { source, threshold }: Passing<View>,
  report: (outcome: Outcome<View>) => void,
): () => void {
  return replicator.subscribe(source as AnySource, ({ entry: { value } }) => {
    if (value === undefined) {
      report({ type: 'Deleted' })
      return
    }
    let hasPassed = false
    try {
      hasPassed = hasPassedThreshold(value, threshold)
    } catch (error) {
      report({ type: 'Threw', error })
    }
    if (hasPassed) report({ type: 'Passed', value: value as unknown as View })
  })
}

function hasPassedThreshold<View>(value: Crdt, threshold: Threshold<View>): boolean {
  if (typeof threshold !== 'function') return value.includes(threshold as Crdt)
  return (threshold as (view: View) => boolean)(value as unknown as View)
}

function keyDeletedError(names: string): ReplicatorError {
  return new ReplicatorError(
    'KEY_DELETED',
    `${names} was deleted and will never pass the threshold`,
  )
}

/** Calls `enforce` once, when the local value passes its threshold. Returns a cancel function. */
export function enforceOnceAtThreshold<View>(
  replicator: Replicator,
  passing: Passing<View>,
  enforce: (value: View) => unknown,
  /** Calls `act` once this node is responsible for enforcing. Returns a cancel function. */
  whenDue: (act: () => void) => () => void,
): () => void {
  let isOver = false
  let end = (): void => {}
  const act = async (value: View): Promise<void> => {
    try {
      await enforce(value)
    } catch (error) {
      replicator.callbackFailed(error)
    }
  }
  const endWatch = watchThreshold(replicator, passing, (outcome) => {
    if (outcome.type === 'Threw') replicator.callbackFailed(outcome.error)
    if (outcome.type !== 'Passed' || isOver) return
    isOver = true
    end()
    end = whenDue(() => void act(outcome.value))
  })
  // The threshold may have been passed synchronously, inside `watchThreshold`.
  if (isOver) endWatch()
  else end = endWatch
  return () => {
    isOver = true
    end()
  }
}
