import type { Measured } from './measure.ts'

/** A figure to reach. */
export interface Goal {
  /** As the table shows it: `at most 2.5 x raw`. */
  readonly text: string
  /** The figure that is held against it; undefined when it was not measured in this run. */
  readonly actual: (measured: Measured) => number | undefined
  readonly isMet: (actual: number) => boolean
}

/** Ours takes at most `limit` times what the floor takes. */
export function ratioAtMost(limit: number): Goal {
  return atMost(`at most ${limit} x raw`, limit, ({ ratioToRaw }) => ratioToRaw)
}

/** Ours reaches at least this share of the floor, or this many times as much. */
export function ratioAtLeast(limit: number): Goal {
  return atLeast(`at least ${limit} x raw`, limit, ({ ratioToRaw }) => ratioToRaw)
}

export function valueAtLeast(limit: number): Goal {
  return atLeast(`at least ${limit.toLocaleString('en')}`, limit, ({ value }) => value)
}

export function valueAtMost(limit: number): Goal {
  return atMost(`at most ${limit.toLocaleString('en')}`, limit, ({ value }) => value)
}

/** The figure `name` that the rounds measured beside their value. */
export function alsoAtMost(name: string, limit: number): Goal {
  return atMost(`${name} at most ${limit}`, limit, ({ also }) => also[name])
}

export function alsoAtLeast(name: string, limit: number): Goal {
  const text = `${name} at least ${limit.toLocaleString('en')}`
  return atLeast(text, limit, ({ also }) => also[name])
}

function atMost(text: string, limit: number, actual: Goal['actual']): Goal {
  return { text, actual, isMet: (figure) => figure <= limit }
}

function atLeast(text: string, limit: number, actual: Goal['actual']): Goal {
  return { text, actual, isMet: (figure) => figure >= limit }
}
