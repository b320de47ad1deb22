import type { TimerService } from '@troupe/actor'
import type { Crdt } from '@troupe/crdt'
import type { AnySource } from '../dataflow/derived.ts'
import { ReplicatorError } from '../errors.ts'
import type { Replicated } from '../key.ts'
import type { Replicator } from '../replicator.ts'
import { waiting, type WaitOptions } from './waiting.ts'

/**
 * A value that must be included, or a condition that stays true once it is. For what is derived only a
 * condition: it knows nothing of who wrote what, so it includes no other value.
 */
export type Threshold<View> = View | ((view: View) => boolean)

/** What has to pass what. */
export interface Passing<View> {
  /** A key, or what is derived from keys. */
  readonly source: Replicated<View>
  /** A value that must be included, or a condition that stays true once it is. */
  readonly threshold: Threshold<View>
}

/** Which of several has passed its threshold, and its value. */
export interface Passed<View> {
  /** As it was given. */
  readonly source: Replicated<View>
  /** The replica itself, not a copy. */
  readonly value: View
}

/**
 * Threshold reads (Lasp; LVars, Kuper and Newton 2013) of which the first wins: waits until one of the
 * local values has passed its threshold. Values only grow, so once passed is passed for ever, on this
 * replica and in time on all.
 */
export function reached<View>(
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
  return waiting(timers, options, late, (resolve, reject) => {
    const possible = new Set(waits)
    const endings: (() => void)[] = []
    const end = (): void => {
      for (const each of endings) each()
    }
    const begin = (wait: Passing<View>): (() => void) =>
      watch(replicator, wait, (outcome) => {
        if (outcome.type === 'Passed') resolve({ source: wait.source, value: outcome.value })
        else if (outcome.type === 'Threw') reject(outcome.error)
        else if (possible.delete(wait) && possible.size === 0) reject(deleted(names))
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

/** What a look at the value has shown; nothing is said while it has not passed. */
export type Outcome<View> =
  | { readonly type: 'Passed'; readonly value: View }
  | { readonly type: 'Deleted' }
  | { readonly type: 'Threw'; readonly error: unknown }

/** Looks at the value now and whenever it has changed. Returns how to end it. */
export function watch<View>(
  replicator: Replicator,
  { source, threshold }: Passing<View>,
  say: (outcome: Outcome<View>) => void,
): () => void {
  return replicator.hear(source as AnySource, ({ entry: { value } }) => {
    if (value === undefined) {
      say({ type: 'Deleted' })
      return
    }
    let hasPassed = false
    try {
      hasPassed = isPast(value, threshold)
    } catch (error) {
      say({ type: 'Threw', error })
    }
    if (hasPassed) say({ type: 'Passed', value: value as unknown as View })
  })
}

function isPast<View>(value: Crdt, threshold: Threshold<View>): boolean {
  if (typeof threshold !== 'function') return value.includes(threshold as Crdt)
  return (threshold as (view: View) => boolean)(value as unknown as View)
}

function deleted(names: string): ReplicatorError {
  return new ReplicatorError(
    'KEY_DELETED',
    `${names} was deleted and will never pass the threshold`,
  )
}

/** Calls `enforce` once, when the value here has passed its threshold. Returns how to end it. */
export function enforced<View>(
  replicator: Replicator,
  passing: Passing<View>,
  enforce: (value: View) => unknown,
  /** Calls `act` when it is up to this node to do it; returns how to give up. */
  whenDue: (act: () => void) => () => void,
): () => void {
  let isOver = false
  let end = (): void => {}
  const act = async (value: View): Promise<void> => {
    try {
      await enforce(value)
    } catch (error) {
      replicator.functionFailed(error)
    }
  }
  const endWatch = watch(replicator, passing, (outcome) => {
    if (outcome.type === 'Threw') replicator.functionFailed(outcome.error)
    if (outcome.type !== 'Passed' || isOver) return
    isOver = true
    end()
    end = whenDue(() => void act(outcome.value))
  })
  // It may have passed while the watch began.
  if (isOver) endWatch()
  else end = endWatch
  return () => {
    isOver = true
    end()
  }
}
