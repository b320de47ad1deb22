import { getEventListeners } from 'node:events'
import { expect, it } from 'vitest'
import { addAbortListener, removeAbortListener } from './abort-listeners.ts'

it('addAbortListener calls listeners in order through one listener on the signal, except the removed ones', () => {
  const controller = new AbortController()
  const { signal } = controller
  const called: number[] = []
  const listeners = [0, 1, 2, 3].map((i) => (): void => {
    called.push(i)
    removeAbortListener(signal, listeners[i]!)
    removeAbortListener(signal, listeners[2]!)
  })
  for (const listener of listeners) addAbortListener(signal, listener)
  removeAbortListener(signal, listeners[0]!)
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  controller.abort()

  expect(called).toEqual([1, 3])
  expect(getEventListeners(signal, 'abort')).toEqual([])
})

it('addAbortListener listens again to a signal whose last listener was removed', () => {
  const controller = new AbortController()
  const called: string[] = []
  const [early, late] = [() => void called.push('early'), () => void called.push('late')]
  addAbortListener(controller.signal, early)
  removeAbortListener(controller.signal, early)
  addAbortListener(controller.signal, late)
  removeAbortListener(controller.signal, early)
  controller.abort()

  expect(called).toEqual(['late'])
})
