import type { NodeContext } from '../api/app.ts'

/** A disposable dependency that its factory has returned for a node. */
export interface CreatedDep {
  readonly name: string
  readonly dep: object
  readonly factory: (node: NodeContext) => unknown
  readonly node: NodeContext
}

/** Returns the function that disposes a dependency as `await using` would, or undefined if it has no disposer. */
export function disposerOf(dep: unknown): (() => unknown) | undefined {
  const own = dep as Partial<AsyncDisposable & Disposable> | undefined
  if (own?.[Symbol.asyncDispose] !== undefined) return () => own[Symbol.asyncDispose]?.()
  if (own?.[Symbol.dispose] === undefined) return undefined
  return () => {
    own[Symbol.dispose]?.()
  }
}
