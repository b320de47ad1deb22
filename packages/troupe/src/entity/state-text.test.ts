import { inspect } from 'node:util'
import { expect, it } from 'vitest'
import { stateText } from './state-text.ts'

const fail = (): never => {
  throw new Error('no')
}
const cycle: Record<string, unknown> = {}
cycle['self'] = cycle

it.each<[string, unknown]>([
  ['undefined', undefined],
  ["{ type: 'Open', 'a b': [ 1n, {} ] }", { type: 'Open', 'a b': [1n, {}] }],
  ["{ 'a' => [ 1970-01-01T00:00:00.000Z ] }", new Map([['a', new Set([new Date(0)])]])],
  ["{ '\\x1B': '\\n' }", { '\x1b': '\n' }],
  ['{ self: [Circular] }', cycle],
  ['{ a: [Getter] }', Object.defineProperty({}, 'a', { get: fail, enumerable: true })],
  ['[ hidden ]', [{ secret: 1, [inspect.custom]: () => 'hidden' }]],
  ['[ (cannot be shown)', [{ [inspect.custom]: fail }]],
  ['{(cannot be shown)', new Proxy({}, { ownKeys: fail })],
])('stateText formats a state for display without throwing: %s', (text, state) => {
  expect(stateText(state, 100)).toBe(text)
})

it('stateText truncates a huge state at the character limit', () => {
  let tree: unknown = 0
  for (let i = 0; i < 50; i++) tree = Array(100).fill(tree)
  for (const state of [tree, Array(2 ** 31), 'x'.repeat(1e6)])
    expect(stateText(state, 100)).toMatch(/^.{100}…$/)
})

it("stateText reuses the key list of a large object until the object's first key is deleted", () => {
  const rows = Object.fromEntries(Array.from({ length: 6_000 }, (_, i) => [`k${i}`, i]))
  let listings = 0
  const state = new Proxy(rows, { ownKeys: () => (listings++, Object.keys(rows)) })
  stateText(state, 7)
  rows['k0'] = 9
  expect([stateText(state, 7), listings]).toEqual(['{ k0: 9…', 1])
  delete rows['k0']
  expect([stateText(state, 7), listings]).toEqual(['{ k1: 1…', 2])
})
