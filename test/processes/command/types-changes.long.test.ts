import { beforeAll, describe, expect, it } from 'vitest'
import { typesProject } from '../support/types-project.ts'

/** The options of one entity type in two releases, and how each reported line starts after the type's name. */
type Change = readonly [title: string, before: string, after: string, ...problems: string[]]

const value = (type: string) => `state: { v: [] as (${type})[] }`
const method = (text: string, more = '') => `state: {}, methods: { ${text} }, ${more}`
const mirrored = (name: string, entry: string) =>
  `state: { n: 0 }, mirrors: [mirror('${name}0', () => 1), mirror('${name}', (state: { n: number }) => state.n > 0 ? ${entry} : undefined)]`
const CARD = "{ kind: 'card'; last4: string }"
const BANK = "{ kind: 'bank'; iban: string }"
const union = (a: string, b: string, more = '') =>
  `${value(`{ k: 'a'; ${a} } | { k: 'b'; ${b} }`)}, ${more}`
const TOTAL = "storedAs: { 'v.*.total': 'amount' }"
const ONE_MEMBER =
  'storedAs cannot rename a field in only one member of a union, so rename it in all members, or convert it with version and migrate.'
const DIVERTED = `gets another stored name from a line of storedAs. ${ONE_MEMBER}`

const HARMLESS: readonly Change[] = [
  ['an optional field of items', value('{ a: number }'), value('{ a: number; b?: string }')],
  ['a removed field', value('{ a: number; b: string }'), value('{ a: number }')],
  ['a new literal', value("'a'"), value("'a' | 'b'")],
  ['literals that widen', value("'a' | 1 | true"), value('string | number | boolean')],
  ['a new member with its own fields', value(CARD), value(`${BANK} | ${CARD}`)],
  ['an interface and readonly', value('{ sku: string; tags: Set<string> }'), value('Line')],
  ['a brand', value('string | number[]'), value('(string & Brand) | (number[] & Brand)')],
  ['a branded object', value('{ a: 1 }'), value('{ a: 1 } & Brand')],
  ['an enum with the same values', value("'open' | 'paid'"), value('Status')],
  ['a renamed member of a string enum', value('Status'), value('Worded')],
  ['a member at the end of a numeric enum', value('Step'), value('Appended')],
  ['a numeric member that is renamed in place', value('Step'), value('InPlace')],
  ['numbers that become an enum', value('0 | 1 | 2'), value('Step')],
  ['an enum that becomes numbers', value('Step'), value('0 | 1 | 2')],
  [
    'an optional key at the end of an enum',
    value('Partial<Record<Step, 1>>'),
    value('Partial<Record<Appended, 1>>'),
  ],
  ['keys that become an enum', value('Record<0 | 1 | 2, 1>'), value('Record<Step, 1>')],
  [
    'a line for all members of a union',
    union('amount: 1', 'amount: 1'),
    union('total: 1', 'total: 1', TOTAL),
  ],
  [
    'a line for the only member with the field',
    union('amount: 1', 'n: 1'),
    union('total: 1', 'n: 1', TOTAL),
  ],
  [
    'a line that was there before',
    union('total: 1', 'amount: 1; total: 1', TOTAL),
    union('total: 1', 'amount: 1; total: 1', TOTAL),
  ],
  ['a tuple that becomes an array', value('[number, number]'), value('number[]')],
  ['an optional element of a tuple', value('[number]'), value('[number, string?]')],
  ['fields that become a dictionary', value("Record<'a' | 'b', 1>"), value('Record<string, 1>')],
  ['a Buffer that becomes a Uint8Array', value('Buffer | Date'), value('Uint8Array | Date')],
  ['a type for what was any', value('any'), value('{ a: number }')],
  ['an unrolled recursive type', value('Tree<1>'), value('{ item: 1; children: Tree<1>[] }')],
  ['unchanged recursive types', value('Json | Endless<1>'), value('Json | Endless<1>')],
  ['types that all refer to each other', value('Dense0'), value('Dense0')],
  ['a nested sampled field', 'state: { a: { b: 0 } }', 'state: { a: { b: 0, c: { d: 0 } } }'],
  ['the first field of a state', 'state: {}', 'state: { a: 0 }'],
  [
    'an optional field that gets a sample',
    'state: { a: 0 } as { a: number; b?: 1 }',
    'state: { a: 0, b: 1 }',
  ],
  [
    'a field of a sample row',
    'state: {}, streams: { s: { a: 0 } }',
    'state: {}, streams: { s: { a: 0, b: 0 } }',
  ],
  [
    'a field in rowDefaults',
    'state: {}, collections: { c: {} as { a: 1 } }',
    'state: {}, collections: { c: {} as { a: 1; b: 2 } }, rowDefaults: { c: { b: 2 } }',
  ],
  [
    'a renamed collection with a renamed field',
    'state: {}, collections: { c: { a: 0 } }',
    "state: {}, collections: { d: { b: 0 } }, storedAs: { d: 'c', 'd.b': 'a' }",
  ],
  [
    'renames in a Map',
    value('Map<string, { a: { b: 1 } }>'),
    `${value('Map<string, { c: { d: 1 } }>')}, storedAs: { 'v.*.*.c': 'a', 'v.*.*.c.d': 'b' }`,
  ],
  [
    'a retired field that a query returned',
    'state: { a: 0 }, queries: { get: (self) => self.state }',
    "state: { b: 0 }, retired: ['a'], queries: { get: (self) => self.state }",
  ],
  ['an accepted kind', "state: { ref: '' }", "state: { ref: 0 }, accepts: ['ref: string']"],
  ['optional arguments', method('m(_, a: 1) {}'), method('m(_, b: 1, c?: 2, d = 3, ...e: 4[]) {}')],
  [
    'a schema with a default',
    method('m(_, a) {}', 'schemas: { m: [z.object({ a: z.number() })] }'),
    method(
      'm(_, a, b) {}',
      'schemas: { m: [z.object({ a: z.number(), b: z.number().default(1) }), z.string().default("")] }',
    ),
  ],
  [
    'a result that grows',
    method('m: () => ({ a: 1 }), n() {}'),
    method('m: async () => ({ a: 1, b: 2 }), n: () => 1'),
  ],
  [
    'a result that narrows',
    method("m: () => 'a' as string | null"),
    method("m: () => 'a' as const"),
  ],
]

const HARMFUL: readonly Change[] = [
  [
    'a renamed field of items',
    value('{ count: number }'),
    value('{ quantity: number }'),
    "v.*.count is gone, and v.*.quantity is new. If it was renamed, add storedAs: { 'v.*.quantity': 'count' }. If its values are no longer needed, add retired: ['v.*.count'].",
  ],
  [
    'a renamed literal',
    value("'new' | 'cancelled'"),
    value("'new' | 'canceled'"),
    "v.* may still be 'cancelled'.",
  ],
  [
    'a changed value of an enum',
    value("'open' | 'payed'"),
    value('Status'),
    "v.* may still be 'payed'.",
  ],
  [
    'a member that is inserted into a numeric enum',
    value('Step'),
    value('Inserted'),
    'v.* changes its meaning: 1 was Paid and is now Held; 2 was Sent and is now Paid. Keep the numbers',
  ],
  [
    'a reordered enum in an argument',
    method('m(_, a: Step) {}'),
    method('m(_, a: Reordered) {}'),
    'm(0) changes its meaning',
  ],
  [
    'a reordered enum in a result',
    method('m: () => 0 as Step'),
    method('m: () => 0 as Reordered'),
    'm() changes its meaning',
  ],
  [
    'a reordered enum in rows and entries',
    'state: {}, collections: { c: {} as { a: Step } }, streams: { s: 0 as Step }',
    'state: {}, collections: { c: {} as { a: Reordered } }, streams: { s: 0 as Reordered }',
    'c.a changes its meaning',
    's changes its meaning',
  ],
  [
    'reordered tags of a union',
    value('{ k: Step.Paid } | { k: Step.Sent }'),
    value('{ k: Reordered.Paid } | { k: Reordered.Sent }'),
    'v.*.k changes its meaning: 1 was Paid',
    'v.*.k changes its meaning: 2 was Sent',
  ],
  [
    'a member that is inserted into the keys of a Record',
    value('Partial<Record<Step, 1>>'),
    value('Partial<Record<Inserted, 1>>'),
    'v.*.(keys) changes its meaning',
  ],
  [
    'a rename in all members of a union',
    union('amount: 1', 'amount: 1'),
    union('total: 1', 'total: 1'),
    `v.*.amount is gone, and v.*.total is new. If it was renamed, add ${TOTAL}`,
  ],
  [
    'a rename of a field that another member keeps',
    union('amount: 1', 'amount: 1'),
    union('total: 1', 'amount: 1'),
    `v.*.amount is gone, and v.*.total is new. ${ONE_MEMBER}`,
  ],
  [
    'a rename to a name that another member had',
    union('amount: 1', 'total: 1'),
    union('total: 1', 'total: 1'),
    `v.*.amount is gone, and v.*.total is new. ${ONE_MEMBER}`,
  ],
  [
    'a rename deep in one member',
    union('p: { amount: 1 }[]', 'p: { amount: 1 }[]'),
    union('p: { total: 1 }[]', 'p: { amount: 1 }[]'),
    `v.*.p.*.amount is gone, and v.*.p.*.total is new. ${ONE_MEMBER}`,
  ],
  [
    'a line for a field that another member keeps',
    union('amount: 1', 'amount: 1'),
    union('total: 1', 'amount: 1', TOTAL),
    `v.*.amount ${DIVERTED}`,
  ],
  [
    'such a line although the field is retired',
    union('amount: 1', 'amount?: 1'),
    union('total: 1', 'amount?: 1', `${TOTAL}, retired: ['v.*.amount']`),
    `v.*.amount ${DIVERTED}`,
  ],
  [
    'a line for a name that another member had',
    union('amount: 1', 'total: 1'),
    union('total: 1', 'total: 1', TOTAL),
    `v.*.total ${DIVERTED}`,
  ],
  [
    'a line that exchanges two fields of another member',
    union('amount: 1', 'amount: 1; total: 1'),
    union('total: 1', 'amount: 1; total: 1', TOTAL),
    `v.*.amount ${DIVERTED}`,
  ],
  ['a removed member', value(`${BANK} | ${CARD}`), value(CARD), 'v.* may still be object#bank.'],
  [
    'a field that another member already has',
    value(`${BANK} | ${CARD}`),
    value(`${BANK} | (${CARD} & { iban: string })`),
    'v.*.iban is new',
  ],
  [
    'a field that becomes required',
    value('{ a?: 1 }'),
    value('{ a: 1 }'),
    'v.*.a may still be undefined.',
  ],
  ['another container', value('Set<1>'), value('1[]'), 'v.* may still be Set.'],
  [
    'other keys of a Map',
    value('Map<string, 1>'),
    value('Map<number, 1>'),
    'v.*.(keys) may still be string.',
  ],
  [
    'a swapped tuple',
    value('[string, number]'),
    value('[number, string]'),
    'v.*.* may still be string.',
    'v.*.* may still be number.',
  ],
  [
    'a new key of a Record',
    value("Record<'a', 1>"),
    value("Record<'a' | 'b.c', 1>"),
    'v.*.b.c is new',
  ],
  [
    'values of a dictionary',
    value('Record<string, { a: 1 }>'),
    value('Record<string, { a: 1; b: 1 }>'),
    'v.*.*.b is new',
  ],
  [
    'the argument of a recursive type',
    value('Tree<string>'),
    value('Tree<number>'),
    'v.*.item may still be string.',
  ],
  [
    'a rename at only the top of a recursive type',
    value('Tree<1>'),
    `${value('Renamed')}, storedAs: { 'v.*.value': 'item' }`,
    'v.*.children.*.item is gone, and v.*.children.*.value is new. storedAs cannot reach every level',
  ],
  [
    'a type that is used twice',
    value('{ a: Tree<1>; b: Tree<1> }'),
    value('{ a: Tree<2>; b: Tree<2> }'),
    'v.*.a.item may',
    'v.*.b.item may',
  ],
  [
    'a field of a row without a sample',
    'state: {}, collections: { c: {} as { a: number } }',
    'state: {}, collections: { c: { a: 0, fee: 0 } }',
    'c.fee is new, and older values lack it. Make it optional, or give it a value in rowDefaults.',
  ],
  [
    'a field in a sampled array',
    'state: { v: [{ a: 0 }] }',
    'state: { v: [{ a: 0, b: 0 }] }',
    'v.*.b is new',
  ],
  [
    'a renamed stream',
    'state: {}, streams: { s: 0 }',
    'state: {}, streams: { t: 0 }',
    's is gone, and t is new. A stream cannot be renamed.',
  ],
  [
    'a renamed field of an argument',
    method('m(_, a: { subtotal: number }) {}'),
    method('m(_, a: { food: number }) {}'),
    'm(0).subtotal is gone, and m(0).food is new. Pending sends',
  ],
  ['a required argument', method('m(_, a: 1) {}'), method('m(_, a: 1, b: 2) {}'), 'm(1) is new'],
  [
    'a narrower generic argument',
    method('m<T extends 1 | 2>(_: unknown, a: T) {}'),
    method('m<T extends 1>(_: unknown, a: T) {}'),
    'm(0) may still be 2.',
  ],
  [
    'a narrower schema',
    method('m(_, a) {}', "schemas: { m: [z.enum(['a', 'b'])] }"),
    method('m(_, a) {}', "schemas: { m: [z.enum(['a'])] }"),
    "m(0) may still be 'b'.",
  ],
  [
    'a field of a converting schema',
    method('m(_, a) {}', 'schemas: { m: [z.object({ a: z.number().default(1) })] }'),
    method('m(_, a) {}', 'schemas: { m: [z.object({ a: z.number().default(1), b: z.number() })] }'),
    'm(0).b is new',
  ],
  [
    'a renamed field of a result',
    method('m: () => ({ a: 1 })'),
    method('m: () => ({ b: 1 })'),
    'm().a is gone, and m().b is new. Old nodes',
  ],
  [
    'another kind of result',
    method('m: () => 1'),
    method('m: () => String(1)'),
    'm() may still be number.',
  ],
  [
    "a removed field of a mirror's entry",
    mirrored('prices', '{ a: 1, b: 1 }'),
    mirrored('prices', '{ a: 1 }'),
    'mirrors/prices.b is gone. Old and new entries would mix',
  ],
  [
    'a state that becomes any',
    'state: { a: 0 }',
    'state: { a: 0 } as any',
    'state has no type that the compiler can see',
  ],
]

const CHANGES = [...HARMLESS, ...HARMFUL]
const DENSE = Array.from({ length: 14 }, (_, i) => i)
const MODEL = `
export interface Line { readonly sku: string; readonly tags: ReadonlySet<string> }
declare const brand: unique symbol
export type Brand = { [brand]: true }
export enum Status { Open = 'open', Paid = 'paid' }
export enum Worded { Open = 'open', Settled = 'paid' }
export enum Step { New, Paid, Sent }
export enum Appended { New, Paid, Sent, Lost }
export enum InPlace { New, Settled, Sent }
export enum Inserted { New, Held, Paid, Sent }
export enum Reordered { New, Sent, Paid }
export interface Tree<T> { item: T; children: Tree<T>[] }
export interface Renamed { value: 1; children: Renamed[] }
export type Json = string | null | Json[] | { [key: string]: Json }
export interface Endless<T> { item: T; a?: Endless<[T]>; b?: Endless<{ inner: T }> }
${DENSE.map((i) => `export interface Dense${i} { ${DENSE.map((j) => `to${j}?: Dense${j}`).join('; ')} }`).join('\n')}`

function release(side: 1 | 2): string {
  const entities = CHANGES.map((change, i) => {
    const methods = change[side].includes('methods:') ? '' : 'methods: {}, '
    return `const e${i} = entity('e${i}', { ${methods}${change[side]} })`
  })
  const listed = CHANGES.map((_, i) =>
    i % 2 ? `e${i}, alias${i}: e${i}` : `e${i}: { type: e${i}, role: 'worker' }`,
  )
  return `import { defineApp, entity, mirror } from 'troupe'
import { z } from 'zod'
import type { Brand, Dense0, Endless, Json, Line, Renamed, Status, Tree } from './model.ts'
import type { Appended, InPlace, Inserted, Reordered, Step, Worded } from './model.ts'
${entities.join('\n')}
export default defineApp({ name: 'shop', entities: { ${listed.join(', ')} } })`
}

describe('troupe types', () => {
  let lines: string[]
  const reported = (change: Change) => {
    const start = `e${CHANGES.indexOf(change)}.`
    return lines.flatMap((line) => (line.startsWith(start) ? line.slice(start.length) : []))
  }

  beforeAll(async () => {
    using project = typesProject()
    project.write({ 'model.ts': MODEL, 'app.ts': release(1) })
    expect(await project.run()).toMatchObject({
      code: 0,
      output: expect.stringMatching(/^Created/),
    })
    project.write({ 'app.ts': release(2) })
    const { code, output } = await project.run()
    expect([code, output]).toEqual([1, expect.stringContaining('--accept')])
    lines = output.split('\n')
  }, 120_000)

  it.for(HARMLESS.map((change) => [change[0], change] as const))('passes %s', ([, change]) => {
    expect(reported(change)).toEqual([])
  })

  it.for(HARMFUL.map((change) => [change[0], change] as const))('reports %s', ([, change]) => {
    const expected = change.slice(3)
    const starts = reported(change).map((line, i) => line.slice(0, expected[i]?.length))
    expect(starts).toEqual(expected)
  })
})
