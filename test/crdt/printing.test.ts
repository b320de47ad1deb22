import { inspect } from 'node:util'
import { HybridClock, LWWMap, ORMap, ORSet } from '@troupe/crdt'
import { crdtTypes } from '@troupe/crdt/spi'
import { expect, it } from 'vitest'

const clock = new HybridClock('here', { wallMs: () => 1 })

it('util.inspect prints an LWWMap or ORMap as its type name and content', () => {
  const prices = LWWMap.create<string, number>(clock)
  prices.put('apple', 3)
  const carts = ORMap.of<string, ORSet<string>>(ORSet).create(clock)
  carts.update('ada', (cart) => cart.add('apple'))

  expect(inspect(prices)).toBe('LWWMap { apple: 3 }')
  expect(inspect({ carts })).toBe("{ carts: ORMap { ada: [ 'apple' ] } }")
})

it.each(crdtTypes)(
  'util.inspect prints a $typeName as its type name followed by its toJSON value',
  (type) => {
    const value = type.create(clock)

    expect(inspect(value)).toBe(`${type.typeName} ${inspect(value.toJSON())}`)
  },
)
