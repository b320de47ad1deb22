import { ActorTestKit } from '@troupe/testkit'
import { getEventListeners } from 'node:events'
import { retry, type RetryOptions } from '@troupe/actor'
import { actorTest } from '@troupe/testkit/vitest'
import { expect } from 'vitest'

const options: RetryOptions = { attempts: 4, minMs: 100, maxMs: 300, randomFactor: 0 }

/** A service that fails so many times, and notes when it was called. */
function service(kit: ActorTestKit, failures: number) {
  const calledAt: number[] = []
  const call = async (attempt: number): Promise<string> => {
    calledAt.push(kit.clock.monotonicMs())
    if (attempt <= failures) throw new Error(`503 at attempt ${attempt}`)
    return `done at attempt ${attempt}`
  }
  return { call, calledAt }
}

actorTest(
  "retry() calls a failing function again with growing delays, measured on the system's clock",
  async ({ kit }) => {
    const { call, calledAt } = service(kit, 3)

    const outcome = retry(kit.system, call, options)
    await kit.clock.advance('1s')

    expect(await outcome).toBe('done at attempt 4')
    expect(calledAt).toEqual([0, 100, 300, 600])
  },
)

actorTest(
  'retry() rejects with the last error, or with the first error for which shouldRetry returns false',
  async ({ kit }) => {
    const messageOf = (error: Error) => error.message
    const often = retry(kit.system, service(kit, 9).call, options).catch(messageOf)
    const shouldRetry = (error: unknown) => !String(error).includes('attempt 2')
    const once = retry(kit.system, service(kit, 9).call, { ...options, shouldRetry }).catch(
      messageOf,
    )
    await kit.clock.advance('1s')

    expect(await Promise.all([often, once])).toEqual(['503 at attempt 4', '503 at attempt 2'])
  },
)

actorTest(
  'retry() adds jitter, so that concurrent callers do not all retry at the same time',
  async ({ kit }) => {
    const { call, calledAt } = service(kit, 1)
    const tries = Array.from({ length: 20 }, () =>
      retry(kit.system, call, { ...options, randomFactor: 0.5 }),
    )
    await kit.clock.advance(150)
    await Promise.all(tries)

    const later = calledAt.filter((at) => at > 0)
    expect(new Set(later).size).toBeGreaterThan(15)
    expect(later.every((at) => at >= 100 && at <= 150)).toBe(true)
  },
)

actorTest('retry() makes no further attempt once the system has terminated', async () => {
  const kit = ActorTestKit.create()
  const { call, calledAt } = service(kit, 9)
  const patient = { ...options, minMs: 60_000, maxMs: 60_000 }
  const outcome = retry(kit.system, call, patient).catch((error: Error) => error.message)
  await kit.settle()

  await kit.shutdown()

  expect(await outcome).toBe('503 at attempt 1')
  await expect(retry(kit.system, call, patient)).rejects.toThrow('503 at attempt 1')
  expect(calledAt).toHaveLength(2)
  expect(kit.clock.timers.size).toBe(0)
})

actorTest(
  'retry() rejects at once with the abort reason when its signal is aborted',
  async ({ kit }) => {
    const { call, calledAt } = service(kit, 9)
    const abort = new AbortController()
    const { signal } = abort
    const outcome = retry(kit.system, call, { ...options, signal }).catch((error) => error)
    await kit.clock.advance(150)
    expect(calledAt).toEqual([0, 100])

    abort.abort('enough')

    expect(await outcome).toBe('enough')
    expect(kit.clock.timers.size).toBe(0)
    expect(getEventListeners(signal, 'abort')).toEqual([])
    await expect(retry(kit.system, call, { ...options, signal })).rejects.toBe('enough')
    expect(calledAt).toHaveLength(2)
  },
)

actorTest(
  'retry() rejects with the abort reason if its signal is aborted during an attempt that then fails',
  async ({ kit }) => {
    const abort = new AbortController()
    const work = async (attempt: number): Promise<never> => {
      if (attempt === 2) abort.abort('enough')
      throw new Error(`503 at attempt ${attempt}`)
    }
    const outcome = retry(kit.system, work, { ...options, signal: abort.signal }).catch(
      (error) => error,
    )
    await kit.clock.advance('1s')

    expect(await outcome).toBe('enough')
    expect(kit.clock.timers.size).toBe(0)
  },
)

actorTest('retry() rejects invalid options without calling the function', async ({ kit }) => {
  const { call, calledAt } = service(kit, 0)
  const refused = (more: object) => retry(kit.system, call, { ...options, ...more })

  await expect(refused({ attempts: 0 })).rejects.toThrow(
    'attempts must be a whole number >= 1, got 0',
  )
  await expect(refused({ minMs: undefined })).rejects.toThrow('minMs must be at least 1')
  await expect(refused({ maxMs: 50 })).rejects.toThrow('maxMs must be at least 100, got 50')
  await expect(refused({ delayMs: 5 })).rejects.toThrow(
    'there is no setting delayMs; there are attempts, minMs',
  )
  expect(calledAt).toEqual([])
})
