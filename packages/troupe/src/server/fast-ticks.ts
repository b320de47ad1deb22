import { executionAsyncResource } from 'node:async_hooks'

const kept: object[] = []

/**
 * Keeps one `process.nextTick` task object alive, so that garbage collection cannot discard the V8 hidden class of such
 * objects. Without that class, `nextTick` is several times slower, and `node:http` calls it often.
 */
export function keepTicksFast(): void {
  process.nextTick(() => (kept[0] = executionAsyncResource()))
}
