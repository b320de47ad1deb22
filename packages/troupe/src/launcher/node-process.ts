/** A node process's entry point. */
import { useCompileCache } from './compile-cache.ts'

useCompileCache()
await import('./node-program.ts')
