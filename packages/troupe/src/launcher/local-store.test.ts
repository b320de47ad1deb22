import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import { storeOf } from './local-store.ts'

it.for([
  ['postgres://ann:p%40ss@db:6432/shop', 'postgres://ann:p%40ss@db:6432/shop'],
  ['postgres://db/shop', 'postgres://db/shop?port=5432'],
  ['postgres:///shop?host=/run/pg', 'postgres:///shop?host=%2Frun%2Fpg&port=5432'],
  ['postgres://ann@/shop?host=db&port=1', 'postgres://ann@localhost/shop?host=db&port=1'],
  ['data', resolve('data')],
] as const)(
  'storeOf normalizes the store option to a complete PostgreSQL URL or an absolute folder path: %s',
  ([store, complete]) => {
    expect(storeOf({ store })).toBe(complete)
  },
)

it.for([
  'postgres://',
  'postgres:///shop',
  'postgres://ann:hunter2@/shop',
  'postgres://ann:hunter2@db',
  'postgres://ann:hunter2#1@db/shop',
  'mysql://ann:hunter2@db/shop',
])('storeOf rejects an invalid store URL without showing its password: %s', (store) => {
  expect(() => storeOf({ store })).toThrow(/^store must(?!.*hunter2)/)
})
