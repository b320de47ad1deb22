import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { WatchedCall } from './watched-call.ts'

describe('WatchedCall', () => {
  const error = new Error('refused')

  it('reports a rejection that nothing awaits, and can still be awaited afterwards', async () => {
    const onIgnored = vi.fn()
    const call = WatchedCall.of(Promise.reject(error), onIgnored)
    await setImmediate()

    expect(onIgnored.mock.calls).toEqual([[error]])
    await expect(call).rejects.toBe(error)
  })

  it.each<[string, (call: Promise<unknown>) => Promise<unknown>]>([
    ['await', async (call) => void (await call)],
    ['the return from an async function', async (call) => call],
    ['then', (call) => call.then(() => {})],
    ['finally', (call) => call.finally(() => {})],
    ['Promise.all', (call) => Promise.all([call, Promise.resolve()])],
  ])('leaves a rejection to the caller that gets it through %s', async (_, use) => {
    const onIgnored = vi.fn()
    await expect(use(WatchedCall.of(Promise.reject(error), onIgnored))).rejects.toBe(error)
    await setImmediate()

    expect(onIgnored).not.toHaveBeenCalled()
  })
})
