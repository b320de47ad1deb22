import { executionAsyncResource } from 'node:async_hooks'

const kept: object[] = []

/**
 * Keeps one task of `process.nextTick` alive. If none survives a few garbage collections, as while an app loads, V8
 * discards their hidden class. `nextTick` then stays several times slower, and `node:http` calls it often for each request.
 */
export function keepTicksFast(): void {
  process.nextTick(() => (kept[0] = executionAsyncResource()))
}
