import type { LinkHandlers } from '@troupe/actor'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { DelayedLink } from './delayed-link.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** `wire` is what reaches the real link, and `heard` what reaches the handlers. `peer` acts as the real link. */
function delayedLink(delayMs: number, overrides: Partial<LinkHandlers> = {}) {
  const wire: unknown[] = []
  const heard: unknown[] = []
  let peer!: LinkHandlers
  let isClosed = false
  const link = new DelayedLink(
    (handlers) => {
      peer = handlers
      return {
        remote: 'peer',
        bufferedBytes: 7,
        attach() {},
        send: (frame) => void (isClosed || wire.push(frame[0])),
        close(_, reason) {
          if (isClosed) return
          isClosed = true
          wire.push(reason)
          handlers.onClose(reason)
        },
      }
    },
    {
      onOpen() {},
      onDrain() {},
      onFrame: (frame) => void heard.push(frame[0]),
      onClose: (reason) => void heard.push(reason),
      ...overrides,
    },
  )
  link.delay(delayMs)
  return { link, peer, wire, heard }
}

it('DelayedLink forwards frames and the close event immediately when the delay is 0', () => {
  const { link, peer, wire, heard } = delayedLink(0)
  link.send(Uint8Array.of(1))
  peer.onFrame(Uint8Array.of(2))
  link.close(1000, 'done')
  expect({ wire, heard }).toEqual({ wire: [1, 'done'], heard: [2, 'done'] })
  expect(vi.getTimerCount()).toBe(0)
})

it('DelayedLink holds each frame for the configured delay, in both directions', () => {
  const { link, peer, wire, heard } = delayedLink(50)
  link.send(Uint8Array.of(1))
  vi.advanceTimersByTime(20)
  link.send(Uint8Array.of(2))
  peer.onFrame(Uint8Array.of(3))
  vi.advanceTimersByTime(29)
  expect(wire).toEqual([])
  vi.advanceTimersByTime(20)
  expect({ wire, heard }).toEqual({ wire: [1], heard: [] })
  vi.advanceTimersByTime(1)
  expect({ wire, heard }).toEqual({ wire: [1, 2], heard: [3] })
})

it('DelayedLink copies a received frame, so the caller can overwrite the buffer during the delay', () => {
  const { peer, heard } = delayedLink(50)
  const frame = Uint8Array.of(1)
  peer.onFrame(frame)
  frame.fill(0)
  vi.runAllTimers()
  expect(heard).toEqual([1])
})

it('DelayedLink delivers delayed frames before a subsequent close event, in both directions', () => {
  const [closing, closed] = [delayedLink(50), delayedLink(50)]
  closing.link.send(Uint8Array.of(1))
  closing.link.close(1000, 'done')
  closed.peer.onFrame(Uint8Array.of(2))
  closed.peer.onClose('gone')
  vi.runAllTimers()
  expect(closing.wire).toEqual([1, 'done'])
  expect(closed.heard).toEqual([2, 'gone'])
})

it('DelayedLink counts delayed frames in bufferedBytes, and calls onDrain as each is sent', () => {
  const buffered: number[] = []
  const { link } = delayedLink(50, { onDrain: () => void buffered.push(link.bufferedBytes) })
  link.send(new Uint8Array(100))
  link.send(new Uint8Array(10))
  expect(link.bufferedBytes).toBe(117)
  vi.runAllTimers()
  expect(buffered).toEqual([17, 7])
})

it('DelayedLink sends delayed frames before new frames when the delay is set to 0', () => {
  const waiting = [Uint8Array.of(3)]
  const onDrain = (): void => waiting.splice(0).forEach((frame) => link.send(frame))
  const { link, wire } = delayedLink(50, { onDrain })
  link.send(Uint8Array.of(1))
  link.send(Uint8Array.of(2))
  link.delay(0)
  link.send(Uint8Array.of(4))
  expect(wire).toEqual([1, 2, 3, 4])
  expect(vi.getTimerCount()).toBe(0)
})

it('DelayedLink closes immediately on abort, without sending its delayed frames', () => {
  const { link, wire, heard } = delayedLink(50)
  link.send(Uint8Array.of(1))
  link.abort(1001, 'partition')
  expect({ wire, heard }).toEqual({ wire: ['partition'], heard: ['partition'] })
})

it('DelayedLink closes the link when onFrame throws on a delayed frame', () => {
  const { peer, heard } = delayedLink(50, {
    onFrame() {
      throw new Error('bad frame')
    },
  })
  peer.onFrame(Uint8Array.of(1))
  vi.runAllTimers()
  expect(heard).toEqual(['internal error: bad frame'])
})
