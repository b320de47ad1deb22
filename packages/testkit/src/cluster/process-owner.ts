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
 * Returns a function that reports whether another test file has begun. Test files that share a process set
 * TROUPE_TEST_FILE, because a test that has timed out keeps running beside later files.
 */
export function watchTestFile(): () => boolean {
  const { env } = globalThis.process
  const file = env['TROUPE_TEST_FILE']
  return () => file !== undefined && env['TROUPE_TEST_FILE'] !== file
}

const claims = new Set<Claim>()
let owner: { readonly claim: Claim; readonly undos: readonly (() => void)[] } | undefined
