import { getHeapSpaceStatistics } from 'node:v8'
import { describe, expect, it, vi } from 'vitest'
import { oldGenerationLimit } from '../../platform/old-generation.ts'
import { estimateBytes, WaitingBytes } from './waiting-bytes.ts'

vi.mock('node:v8', { spy: true })

describe('WaitingBytes', () => {
  it.each([
    [249, 900, false],
    [900, 499, false],
    [250, 500, true],
  ])(
    'with %i bytes by estimate and %i measured in a heap of 1,000 is full: %s',
    (bytes, used, isFull) => {
      const waiting = new WaitingBytes(1_000, () => used)
      waiting.bytes = bytes - 100
      waiting.buffers.add(() => 100)
      expect(waiting.admits(1_000_000)).toBe(!isFull)
    },
  )

  it.each([
    [0.05, true],
    [0.15, false],
  ])('with 0.4 of the heap in old objects and %f in young ones admits: %s', (young, admits) => {
    const limit = oldGenerationLimit()
    vi.mocked(getHeapSpaceStatistics).mockReturnValueOnce([
      { space_name: 'old_space', space_size: 0.4 * limit },
      { space_name: 'new_space', space_size: 0.5 * limit, space_used_size: young * limit },
    ] as never)
    const waiting = WaitingBytes.extension.create(undefined as never)
    waiting.bytes = limit

    expect(waiting.admits(1_000_000)).toBe(admits)
  })

  it('admits a small message as soon as the others have left', () => {
    const waiting = new WaitingBytes(1_000, () => 900)
    waiting.bytes = 900
    expect([waiting.admits(1_000_000), waiting.admits(1)]).toEqual([false, false])
    waiting.bytes = 0
    expect(waiting.admits(1)).toBe(true)
  })
})

describe('estimateBytes', () => {
  const text = 'x'.repeat(10_000)

  it.each([
    [text],
    [{ a: [{ text }] }],
    [new Map([['a', text]])],
    [{ bytes: new Uint8Array(10_000) }],
  ])('counts text and bytes at any depth (case %#)', (message) =>
    expect(estimateBytes(message) / 10_000).toBeCloseTo(1, 1),
  )

  it('leaves out what a ref leads to, and ends for a circle or a getter that throws', () => {
    const circle: unknown[] = []
    circle.push(circle)
    const odd = Object.defineProperty({}, 'a', {
      enumerable: true,
      get: () => expect.unreachable(),
    })

    expect(estimateBytes({ replyTo: { tell() {}, text } })).toBeLessThan(200)
    expect(estimateBytes(circle)).toBeLessThan(1_000_000)
    expect(estimateBytes(odd)).toBeLessThan(200)
  })
})
