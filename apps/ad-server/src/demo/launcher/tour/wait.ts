import { setTimeout as sleep } from 'node:timers/promises'
import { secondsText } from '../../report/figure-text.ts'

export interface Condition<T> {
  /** Completes "waited for". */
  readonly what: string
  /** Observes the cluster. A rejection counts as an observation that does not meet the condition. */
  read(): T | Promise<T>
  /** Without it, any observation meets the condition. */
  isMet?(value: T): unknown
  /** Describes an observation that does not meet the condition. */
  show?(value: T): string
}

/** Resolves with the first observation that meets the condition. */
export type Wait = <T>(condition: Condition<T>) => Promise<T>

/**
 * Returns a `Wait` that gives each condition `withinMs`. After that time it rejects with what it waited for and what it
 * last saw. It rejects at once if `obstacle` returns a reason to give up.
 */
export function waitWithin(withinMs: number, obstacle?: () => string | undefined): Wait {
  return async (condition) => {
    const startedAt = performance.now()
    for (;;) {
      const reason = obstacle?.()
      if (reason !== undefined) throw new Error(`stopped waiting for ${condition.what}: ${reason}`)
      let seen: string | undefined
      try {
        const value = await condition.read()
        if (condition.isMet === undefined || condition.isMet(value)) return value
        seen = condition.show?.(value)
      } catch (error) {
        seen = (error as Error).message
      }
      if (performance.now() - startedAt >= withinMs) {
        const waited = `waited ${secondsText(performance.now() - startedAt)} for ${condition.what}`
        throw new Error(seen === undefined ? waited : `${waited}; last saw: ${seen}`)
      }
      await sleep(POLL_MS)
    }
  }
}

const POLL_MS = 100
