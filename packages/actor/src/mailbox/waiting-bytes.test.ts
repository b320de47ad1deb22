import { describe, expect, it } from 'vitest'
import { estimateBytes, WaitingBytes } from './waiting-bytes.ts'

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
