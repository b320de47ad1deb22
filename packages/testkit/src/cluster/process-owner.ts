/** Decides which running simulation (`World`) intercepts the process's globals, sockets and async work. */

/** A simulation's request to intercept the process's globals. */
export interface Claim {
  readonly hasVirtualGlobals: boolean
  /** The world's creation order. */
  readonly number: number
  /** Installs the world's interceptors, and returns the functions that remove them. */
  intercept(): (() => void)[]
}

/** Registers a running world. Returns a function that unregisters it. */
export function claimProcess(claim: Claim): () => void {
  claims.add(claim)
  handOver()
  return () => {
    claims.delete(claim)
    handOver()
  }
}

/** Prefers the youngest world with virtual globals, because an older one may belong to a test that has timed out. */
function handOver(): void {
  const [best] = [...claims].sort(
    (a, b) => Number(b.hasVirtualGlobals) - Number(a.hasVirtualGlobals) || b.number - a.number,
  )
  if (best === owner?.claim) return
  for (const undo of owner?.undos.toReversed() ?? []) undo()
  owner = best && { claim: best, undos: best.intercept() }
}

/**
 * Returns a function that reports whether Vitest has moved on from the current test file. Without `isolate`, a test that
 * has timed out keeps running beside later files. Under other runners, the function always returns false.
 */
export function watchTestFile(): () => boolean {
  // `GLOBAL_EXPECT` of `@vitest/expect`. Importing Vitest would tie the kit to that runner.
  const expect = Reflect.get(globalThis, Symbol.for('expect-global')) as
    | { getState?(): { testPath?: string } }
    | undefined
  const file = expect?.getState?.().testPath
  return () => file !== undefined && expect?.getState?.().testPath !== file
}

const claims = new Set<Claim>()
let owner: { readonly claim: Claim; readonly undos: readonly (() => void)[] } | undefined
