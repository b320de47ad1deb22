import { crdtTypeNamed } from '@troupe/crdt'

// oxlint-disable-next-line typescript/no-explicit-any -- one table covers every CRDT type
type Edit = (value: any, step: number) => unknown

/** A JSON value with non-ASCII text, a fraction and an integer above 32 bits. */
export function order(step: number) {
  return { step, item: `crème brûlée 🍮 ${step}`, price: step + 0.25, serial: 2 ** 45, note: null }
}

const counter: Edit = (value, step) =>
  step === 3 ? value.decrement(4) : value.increment(10 + step)
const flag: Edit = (value, step) => (step % 2 === 0 ? value.disable() : value.enable())
const register: Edit = (value, step) => value.set(order(step))
const map =
  (put: Edit): Edit =>
  (value, step) =>
    step === 3 ? value.remove('key1') : put(value, step)

const EDITS: Record<string, Edit> = {
  GCounter: (value, step) => value.increment(2 ** 35 + step),
  PNCounter: counter,
  ResettableCounter: (value, step) => (step === 2 ? value.reset() : counter(value, step)),
  BoundedCounter: (value, step) => (step === 4 ? value.transfer('other', 2) : counter(value, step)),
  EnableWinsFlag: flag,
  DisableWinsFlag: flag,
  LWWRegister: register,
  MVRegister: register,
  MaxRegister: (value, step) => value.set(step * 1.5),
  IVar: (value) => value.set(order(0)),
  GSet: (value, step) => value.add(order(step)),
  ORSet: (value, step) => (step === 3 ? value.remove(order(1)) : value.add(order(step))),
  LWWMap: map((value, step) => value.put(`key${step}`, order(step))),
  PNCounterMap: map((value, step) => value.increment(`key${step}`, step + 1)),
  ORMultiMap: map((value, step) => value.addBinding(`key${step}`, step)),
  'ORMap<MVRegister>': map((value, step) =>
    value.update(`key${step}`, (inner: unknown) => register(inner, step)),
  ),
}

/** Every CRDT type with an edit for each step. Step 3 removes or decrements where the type can. */
export const SAMPLES = Object.entries(EDITS).map(([name, edit]) => {
  const type = crdtTypeNamed(name)
  if (type === undefined) throw new Error(`unknown CRDT type ${name}`)
  return { name, type, edit }
})

/** The JSON form of a CRDT, with the elements of a set sorted. */
export function contentOf(value: unknown): unknown {
  const json: unknown = JSON.parse(JSON.stringify(value))
  return Array.isArray(json) ? json.sort((a, b) => a.step - b.step) : json
}
