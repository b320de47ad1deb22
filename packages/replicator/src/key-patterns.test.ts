import { expect, it } from 'vitest'
import { KeyPatterns, replicatorSettings } from './settings.ts'

it('KeyPatterns.find prefers an exact name, and then the longest matching pattern', () => {
  const patterns = new KeyPatterns([
    ['*', 'all'],
    ['shop-*', 'shop'],
    ['shop-1', 'first'],
    ['shop-1*', 'ones'],
  ])

  expect(['shop-1', 'shop-12', 'shop-2', 'shop', ''].map((name) => patterns.find(name))).toEqual([
    'first',
    'ones',
    'shop',
    'all',
    'all',
  ])
  expect(new KeyPatterns([['shop-*', 1]]).find('shop')).toBeUndefined()
})

it.each([
  ['cart-*-items', "use 'cart-*'"],
  [{ name: 'prices' }, "expected a key's name"],
])('the setting durable.keys refuses %o', (pattern, message) => {
  const durable = { keys: [pattern as string], store: {} as never }

  expect(() => replicatorSettings({ durable })).toThrow(message)
})

it('refuses a pattern of expireAfterMs with a * before its end', () => {
  expect(() => replicatorSettings({ expireAfterMs: { 'cart-*-items': 1_000 } })).toThrow(
    "expireAfterMs: a * can only end a pattern, so 'cart-*-items' would match no key; use 'cart-*'",
  )
})
