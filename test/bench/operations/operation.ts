/** Does operation number `i`, counted from 0, and throws if its result is wrong. It leaves the size as it was. */
export type Step = (i: number) => unknown

/** Builds data of the given size, outside the measurement. `scope` is disposed after that size. */
export type Prepare<Env> = (
  size: number,
  scope: AsyncDisposableStack,
  env: Env,
) => Step | Promise<Step>

/** The plainest code for a similar job, at the same size. */
export interface Baseline<Env = unknown> {
  readonly name: string
  readonly prepare: Prepare<Env>
}

export interface Operation<Env> {
  readonly name: string
  /** How the work that one operation requires depends on the size. */
  readonly job: 'constant' | 'linear'
  /** The smallest of the three sizes. */
  readonly size: number
  readonly baseline: Baseline<Env>
  readonly prepare: Prepare<Env>
}

/** Operations that share a process, and whatever `open` starts in it. */
export interface Group<Env = unknown> {
  readonly name: string
  readonly open: (scope: AsyncDisposableStack) => Env | Promise<Env>
  readonly operations: readonly Operation<Env>[]
}

export function group<Env>(
  name: string,
  open: Group<Env>['open'],
  operations: readonly Operation<NoInfer<Env>>[],
): Group {
  return { name, open, operations } as Group
}

const operationOf =
  (job: Operation<unknown>['job']) =>
  <Env>(
    name: string,
    size: number,
    baseline: Baseline<NoInfer<Env>>,
    prepare: Prepare<Env>,
  ): Operation<Env> => ({ name, job, size, baseline, prepare })

export const constant = operationOf('constant')
export const linear = operationOf('linear')

export const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i))

export const names = (length: number): string[] => times(length, (i) => `key-${i}`)

/** Picks the items in a scattered order. */
export const pick = <T>(items: readonly T[], i: number): T => items[(i * 7_919) % items.length] as T

/** About 70 bytes as JSON. */
export const item = (n: number) => ({ n, sku: `sku-${n}`, price: 4.5, tags: ['web', 'sale'] })
export type Item = ReturnType<typeof item>

export function count(items: Iterable<unknown>): number {
  let length = 0
  for (const _ of items) length++
  return length
}

/** Calls `act` with 0 to `length` - 1, with at most 100 calls in flight. */
export async function fill(length: number, act: (i: number) => unknown): Promise<void> {
  for (let from = 0; from < length; from += 100)
    await Promise.all(times(Math.min(100, length - from), (i) => act(from + i)))
}

/** Counts events, so that a step can wait for its effects without polling. */
export class Arrivals {
  #balance = 0
  #resolve: (() => void) | undefined

  readonly add = (): void => {
    if (++this.#balance === 0) this.#resolve?.()
  }

  /** Resolves once `expected` more events have arrived than earlier calls have taken. */
  take(expected = 1): Promise<void> {
    this.#balance -= expected
    if (this.#balance > 0) throw new Error(`${this.#balance} events too many`)
    if (this.#balance === 0) return Promise.resolve()
    return new Promise((resolve) => (this.#resolve = resolve))
  }
}

export const PATIENT = { timeoutMs: 60_000 }
