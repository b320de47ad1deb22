import { executionAsyncResource } from 'node:async_hooks'

const kept: object[] = []

/**
 * Keeps one `process.nextTick` task object alive, so that garbage collection cannot discard the V8 hidden class of such
 * objects. Losing that class makes `nextTick`, which `node:http` calls often, several times slower.
 */
export function keepTicksFast(): void {
  process.nextTick(() => (kept[0] = executionAsyncResource()))
}
