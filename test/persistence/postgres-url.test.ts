import { postgresStore } from 'troupe/persistence/postgres'
import { expect, it } from 'vitest'

it.each([
  'postgresql://shop:a,b@127.0.0.1/shop',
  'postgresql://shop:a,b@c@127.0.0.1:5432/shop',
  'postgresql://127.0.0.1/shop,eu',
  'postgresql://127.0.0.1?options=-c%20search_path=a,b',
  'postgresql://127.0.0.1/shop?application_name=a,b@c',
  'postgresql:///shop?host=/run/a,b',
  'postgresql://%2Frun%2Fa,b/shop',
])('a store accepts a comma outside the host of its URL: %s', (url) => {
  expect(() => postgresStore({ url })).not.toThrow()
})
