import { executionAsyncResource } from 'node:async_hooks'

const kept: object[] = []

/**
 * Keeps one `process.nextTick` task alive. Otherwise garbage collection, as during app loading, makes V8 discard their
 * hidden class. `nextTick`, which `node:http` calls often, then stays several times slower.
 */
export function keepTicksFast(): void {
  process.nextTick(() => (kept[0] = executionAsyncResource()))
}
