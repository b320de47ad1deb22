import { setTimeout as sleep } from 'node:timers/promises'
import { secondsText } from '../../report/figure-text.ts'

export interface Condition<T> {
  /** Completes "waited for". */
  readonly what: string
  /** Observes the cluster. A rejection counts as an observation that does not meet the condition. */
  read(): T | Promise<T>
  isMet(value: T): unknown
  /** Describes an observation that does not meet the condition. */
  show?(value: T): string
}

/** Resolves with the first observation that meets the condition. */
export type Wait = <T>(condition: Condition<T>) => Promise<T>

/**
 * Returns a `Wait` whose uses share `withinMs`. After that time, or once `stop` aborts, it rejects with what it waited
 * for and what it last saw.
 */
export function waitWithin(withinMs: number, stop?: AbortSignal): Wait {
  const deadline = performance.now() + withinMs
  return async (condition) => {
    const startedAt = performance.now()
    for (;;) {
      if (stop?.aborted) throw new Error(`interrupted while waiting for ${condition.what}`)
      let seen: string | undefined
      try {
        const value = await condition.read()
        if (condition.isMet(value)) return value
        seen = condition.show?.(value)
      } catch (error) {
        seen = (error as Error).message
      }
      if (performance.now() >= deadline) {
        const waited = `waited ${secondsText(performance.now() - startedAt)} for ${condition.what}`
        throw new Error(seen === undefined ? waited : `${waited}; last saw: ${seen}`)
      }
      await sleep(POLL_MS)
    }
  }
}

const POLL_MS = 100
