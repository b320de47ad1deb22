import type { NodeContext } from '../api/app.ts'
import type { Timers } from '../timers.ts'

export interface CreatedDep {
  readonly name: string
  readonly dep: object
  readonly factory: (node: NodeContext) => unknown
  readonly node: NodeContext
}

export function disposerOf(dep: unknown): (() => unknown) | undefined {
  const own = dep as Partial<AsyncDisposable & Disposable> | undefined
  if (own?.[Symbol.asyncDispose] !== undefined) return () => own[Symbol.asyncDispose]?.()
  if (own?.[Symbol.dispose] === undefined) return undefined
  return () => {
    own[Symbol.dispose]?.()
  }
}

export async function disposeWithin(
  dispose: () => unknown,
  limitMs: number | undefined,
  timers: Timers,
): Promise<unknown> {
  if (limitMs === undefined || limitMs <= 0) return dispose()
  let cancel = (): void => {}
  const late = new Promise((_, reject) => {
    cancel = timers.after(limitMs, () => reject(new Error(`its disposer took over ${limitMs} ms`)))
  })
  return Promise.race([Promise.resolve().then(dispose), late]).finally(cancel)
}
