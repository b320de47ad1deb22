import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { EACH, Renames } from '../api/renames.ts'
import { decode, encode } from '../values.ts'
import { storedText } from './stored-text.ts'

const name = fc.constantFrom('a', 'b', 'c', 'value', 'q"\\', '__proto__')
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(1, -1e21, null, true, undefined, NaN, new Date(0), '', '"a":[{', '\\', ','),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.array(tie('value'), { maxLength: 2 }).map((items) => new Map(items.entries())),
    {
      weight: 5,
      arbitrary: fc
        .array(
          fc.tuple(fc.oneof({ weight: 20, arbitrary: name }, fc.constant('$type')), tie('value')),
          { maxLength: 4 },
        )
        .map((entries) => Object.fromEntries(entries)),
    },
  ),
}))
const renames = fc
  .array(fc.tuple(fc.array(fc.oneof(name, fc.constant(EACH)), { maxLength: 2 }), name, name), {
    maxLength: 6,
  })
  .map((list) => {
    const root = new Renames()
    for (const [steps, field, stored] of list) {
      const { declared } = steps.reduce(
        (each, step) => each.inner.getOrInsert(step, new Renames()),
        root,
      )
      if (![...declared.values()].includes(stored)) declared.set(field, stored)
    }
    return root
  })

it('storedText gives the text of toStored, and toCode undoes both', async () => {
  let renamedCount = 0
  await fc.assert(
    fc.property(renames, value, (names, state) => {
      const text = encode(state, 'state')

      const stored = storedText(names, text)

      expect(stored).toBe(encode(names.toStored(state), 'state'))
      expect(encode(names.toCode(decode(stored)), 'state')).toBe(text)
      if (stored !== text) renamedCount++
    }),
    { seed: 1, numRuns: 2_000 },
  )
  expect(renamedCount).toBeGreaterThan(200)
})
