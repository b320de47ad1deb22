import { useCompileCache } from './compile-cache.ts'

useCompileCache()
await import('./node-program.ts')
