import { runInThisContext } from 'node:vm'
import {
  DisableWinsFlag,
  EnableWinsFlag,
  encodeState,
  GCounter,
  GSet,
  HybridClock,
  LWWRegister,
  mergeState,
  MVRegister,
  ORSet,
} from 'troupe/crdt'
import { crdtTypes } from '@troupe/crdt/spi'
import { describe, expect, it } from 'vitest'

const clock = (name: string) => new HybridClock(name, { wallMs: () => 1 })

describe('CRDTs as plain objects', () => {
  it("an LWWRegister's `value` is read-only: assignment is ignored in non-strict code, and Object.assign throws", () => {
    const register = LWWRegister.create<number>(clock('a'))
    runInThisContext('(register) => register.set(register.value = 2)')(register)
    expect(register.value).toBe(2)
    expect(Reflect.set(register, 'value', 3)).toBe(false)
    expect(() => Object.assign(register, { value: 3 })).toThrow(TypeError)
  })

  it.each([
    ['a Buffer', (bytes: Uint8Array) => Buffer.from(Buffer.from(bytes).toString('hex'), 'hex')],
    ['an array from JSON', (bytes: Uint8Array) => JSON.parse(JSON.stringify([...bytes]))],
  ])('an LWWRegister and an ORSet can merge an encoded state that is passed as %s', (_, sent) => {
    const [register, set] = [LWWRegister.create(clock('a')), ORSet.create(clock('a'))]
    register.set('tea')
    set.add({ name: 'tea' })
    const copies = [LWWRegister.create(clock('b')), ORSet.create(clock('b'))] as const
    mergeState(copies[0], sent(encodeState(register)))
    mergeState(copies[1], sent(encodeState(set)))
    expect([copies[0].value, ...copies[1].values()]).toEqual(['tea', { name: 'tea' }])
  })

  it('a GSet is equal under toStrictEqual to a copy made from its encoded state', () => {
    const [set, copy] = [GSet.create(), GSet.create()]
    set.add({ name: 'tea' })
    mergeState(copy, encodeState(set))
    expect(copy).toStrictEqual(set)
  })
})

it('a GCounter matches `{ value }` in toMatchObject, and prints as its value in a snapshot', () => {
  const counter = GCounter.create(new HybridClock('a', { wallMs: () => 1 }))
  counter.increment(2)
  expect(counter).toMatchObject({ value: 2 })
  expect(counter).toMatchInlineSnapshot(`2`)
})

it('reading the properties of any CRDT through a Proxy does not throw', () => {
  const clock = new HybridClock('page', { wallMs: () => 1 })
  for (const type of crdtTypes)
    expect(() => Object.values(new Proxy(type.create(clock), {}))).not.toThrow()
})

it('the flag CRDTs and MVRegister can be serialized with JSON.stringify through a deep reactive Proxy', () => {
  const reactive = <T>(value: T): T =>
    typeof value === 'object' && value !== null
      ? new Proxy(value, { get: (...args) => reactive(Reflect.get(...args)) })
      : value
  const clock = new HybridClock('page', { wallMs: () => 1 })
  const flags = [EnableWinsFlag.create(clock), DisableWinsFlag.create(clock)]
  const title = MVRegister.create<string>(clock)
  for (const flag of flags) flag.enable()
  title.set('Tea')
  expect(JSON.stringify(reactive([...flags, title]))).toBe('[true,true,["Tea"]]')
})
