import assert from 'node:assert'
import * as C from '@troupe/crdt'
import { crdtTypes } from '@troupe/crdt/spi'
import { TestInbox } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// oxlint-disable-next-line typescript/no-explicit-any -- one table has the methods of every type
type Write = (value: any, n: number) => unknown
const count: Write = (counter, n) => counter.increment(n)
const add: Write = (set, n) => set.add({ n })
const set: Write = (register, n) => register.set(new Date(n))
const flip: Write = (flag, n) => (n === 1 ? flag.enable() : flag.disable())
const WRITES: Record<string, Write> = {
  GCounter: count,
  PNCounter: count,
  BoundedCounter: count,
  ResettableCounter: count,
  GSet: add,
  ORSet: add,
  LWWRegister: set,
  MVRegister: set,
  IVar: set,
  EnableWinsFlag: flip,
  DisableWinsFlag: flip,
  MaxRegister: (register, n) => register.set(n),
  LWWMap: (map, n) => map.put(`k${n}`, new Map([[n, n]])),
  PNCounterMap: (map, n) => map.increment('k', n),
  ORMultiMap: (map, n) => map.addBinding('k', n),
  'ORMap<ORSet>': (map, n) => map.update('k', (part: unknown) => add(part, n)),
}
const replica = (id: string) => new C.HybridClock(id, { wallMs: () => 1 })

const CHECKS: Record<string, (a: object, b: object) => void> = {
  toEqual: (a, b) => expect(a).toEqual(b),
  toStrictEqual: (a, b) => expect(a).toStrictEqual(b),
  deepEqual: (a, b) => assert.deepEqual(a, b),
  deepStrictEqual: (a, b) => assert.deepStrictEqual(a, b),
  expectMessage(a, b) {
    const inbox = TestInbox.create<object>()
    inbox.ref.tell({ value: a })
    inbox.expectMessage({ value: b })
  },
}

describe.each([...crdtTypes.map(({ typeName }) => typeName), 'ORMap<ORSet>'])(
  'equality of %s values',
  (name) => {
    const written = (id: string, n: number) => {
      const value = C.crdtTypeNamed(name)!.create(replica(id))
      WRITES[name]!(value, n)
      return value
    }

    it.each(Object.entries(CHECKS))(
      'is decided by content when the assertion is %s',
      (_, check) => {
        const [a, b] = [written('a', 1), written('b', 2)]
        check(a, written('c', 1))
        expect(() => check(a, b)).toThrow(/equal|expected/)
        C.mergeState(a, C.encodeState(b))
        C.mergeState(b, C.encodeState(a))
        check(a, b)
      },
    )
  },
)

it('an LWWRegister set to null is not equal to an unset register, and its snapshot is null', () => {
  const [a, b] = [C.LWWRegister.create(replica('a')), C.LWWRegister.create(replica('b'))]
  a.set(null)
  expect(a).not.toEqual(b)
  expect(a).toMatchInlineSnapshot('null')
})
