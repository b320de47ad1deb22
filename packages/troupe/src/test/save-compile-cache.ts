/**
 * Saves the compiled code of the modules that have loaded, if NODE_COMPILE_CACHE is set. Node.js would do that at exit,
 * but Vitest kills its workers.
 */
import { flushCompileCache } from 'node:module'

flushCompileCache()
