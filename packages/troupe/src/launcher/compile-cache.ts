import Module from 'node:module'

/** Caches the compiled code of modules loaded after this call, on Node.js 22 or later. */
export function useCompileCache(): void {
  // Skip the cache under coverage, which it makes less precise.
  if (process.env['NODE_V8_COVERAGE']) return
  const cache = Module as { enableCompileCache?(): void; flushCompileCache?(): void }
  cache.enableCompileCache?.()
  // Flush early, because Node.js writes the cache at exit, which killed nodes never reach.
  setTimeout(() => cache.flushCompileCache?.(), 3_000).unref()
}
