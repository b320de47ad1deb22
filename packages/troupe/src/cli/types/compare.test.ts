import { describe, expect, it } from 'vitest'
import { defineApp } from '../../api/app.ts'
import { entity } from '../../api/entity.ts'
import { compare } from './compare.ts'
import type { Table } from './table.ts'

/** The kinds of each path below `order/`, and the options of the type. */
type Release = readonly [kinds: Record<string, string>, options?: object]

function tableOf([kinds]: Release): Table {
  const lines = Object.entries({ state: 'object', ...kinds })
  return new Map(lines.map(([path, text]) => [`order/${path}`, text.split(' ')]))
}

/** Runs the releases in turn, as the command does, and returns the problems of the last. */
function problemsOf(...releases: Release[]): string[] {
  let [table, texts]: [Table, string[]] = [new Map(), []]
  for (const release of releases) {
    expect(texts).toEqual([])
    const order = entity('order', { state: {}, methods: {}, ...release[1] })
    const { problems, next } = compare(
      table,
      tableOf(release),
      defineApp({ name: 'shop', entities: { order } }),
    )
    table = next
    texts = problems.map(({ path, text }) => `${path} ${text}`)
  }
  return texts
}

const OPTIONAL = 'number undefined'
const rows = (names: string[], options = {}): Release => [
  Object.fromEntries(
    names.flatMap((name) => [
      [`collections/${name}`, 'object'],
      [`collections/${name}.n`, 'number'],
    ]),
  ),
  { collections: Object.fromEntries(names.map((name) => [name, {}])), ...options },
]

describe('compare', () => {
  it('offers a storedAs line if one field is gone, and one of its kind is new beside it', () => {
    expect(
      problemsOf(
        [{ 'state.cents': 'number' }],
        [{ 'state.balance': 'number', 'state.note': 'string undefined' }],
      ),
    ).toEqual([
      "order.cents is gone, and balance is new. If it was renamed, add storedAs: { balance: 'cents' }. If its values are no longer needed, add retired: ['cents'].",
    ])
  })

  it.each<[string, Release[0], Release[0], string]>([
    [
      'two are new',
      { 'state.a': OPTIONAL },
      { 'state.b': OPTIONAL, 'state.c': OPTIONAL },
      'b, c are new',
    ],
    [
      'two are gone',
      { 'state.a': OPTIONAL, 'state.b': OPTIONAL },
      { 'state.c': OPTIONAL },
      'c is new',
    ],
    [
      'the new one has another kind',
      { 'state.a': OPTIONAL },
      { 'state.b': 'string undefined' },
      'b is new',
    ],
    [
      'the new one is elsewhere',
      { 'state.a': OPTIONAL, 'state.b': 'object' },
      { 'state.b': 'object', 'state.b.a': OPTIONAL },
      'b.a is new',
    ],
  ])('only lists the candidates if %s', (_, before, after, text) => {
    const problems = problemsOf([before], [after]).join('\n')
    expect(problems).toContain(text)
    expect(problems).not.toContain('storedAs: {')
  })

  describe('when the version has risen', () => {
    const RAISED = { version: 2, migrate: (old: object) => old }
    const check = (name: string, path = `order.${name}`) =>
      `Check that migrate converts ${name}, then run with --accept ${path}.`

    it('asks to check migrate for each field that is gone, and offers no line', () => {
      const before = { 'state.euros': 'number', 'state.tip': 'string' }
      expect(problemsOf([before], [{ 'state.cents': 'number' }, RAISED])).toEqual([
        `order.euros is gone, and cents is new. ${check('euros')} Use storedAs instead only if migrate passes it on unchanged.`,
        `order.tip is gone, and cents is new. ${check('tip')}`,
      ])
    })

    it('asks to check migrate for a lost kind, and quotes its path', () => {
      const items = (kind: string) => ({ 'state.a': 'Array', 'state.a.*': kind })
      expect(problemsOf([items('number')], [items('string'), RAISED])).toEqual([
        `order.a.* may still be number. ${check('a.*', '"order.a.*"')}`,
      ])
    })

    it('offers a line for rows, which are not migrated', () => {
      expect(problemsOf(rows(['a']), rows(['b'], RAISED))[0]).toContain("storedAs: { b: 'a' }")
    })

    it('offers a line again once the file has that version', () => {
      const [problem] = problemsOf(
        [{ 'state.a': 'number' }, RAISED],
        [{ 'state.b': 'number' }, RAISED],
      )
      expect(problem).toContain("storedAs: { b: 'a' }")
    })
  })

  it('offers the first stored name when a field is renamed a second time', () => {
    const [problem] = problemsOf(
      [{ 'state.cents': 'number' }, { storedAs: { balance: 'cents' } }],
      [{ 'state.balance': 'number' }, { storedAs: { funds: 'balance' } }],
    )
    expect(problem).toContain("add storedAs: { funds: 'cents' }")
  })

  it("uses the code's names below a renamed field", () => {
    const before = { 'state.old': 'object', 'state.old.a': 'number' }
    const after = { 'state.old': 'object', 'state.old.b': 'number' }
    const [problem] = problemsOf([before], [after, { storedAs: { limits: 'old' } }])
    expect(problem).toMatch(/^order\.limits\.a is gone.*storedAs: \{ 'limits\.b': 'a' \}/)
  })

  it('notices a rename whose halves are in different runs', () => {
    const removal: Release[] = [[{ 'state.a': OPTIONAL }], [{}], [{}]]
    expect(problemsOf(...removal, [{ 'state.b': OPTIONAL }])[0]).toContain(
      'a was removed earlier, and b is new',
    )
    expect(problemsOf(...removal, [{ 'state.b': OPTIONAL }, { retired: ['a'] }])).toEqual([])
    expect(problemsOf(...removal, [{ 'state.b': 'string undefined' }])).toEqual([])
    expect(problemsOf(...removal, [{ 'state.b': 'number' }, { state: { b: 0 } }])).toEqual([])
  })

  it('notices a removed name that returns with another kind', () => {
    expect(
      problemsOf([{ 'state.a': OPTIONAL }], [{}], [{ 'state.a': 'string undefined' }]),
    ).toEqual([expect.stringContaining('order.a may still be number')])
  })

  it('notices a removed field that returns with other numbers for its enum', () => {
    expect(
      problemsOf(
        [{ 'state.a': '0=New 1=Paid undefined' }],
        [{}],
        [{ 'state.a': '0=Paid 1=New undefined' }],
      ),
    ).toEqual([expect.stringContaining('order.a changes its meaning')])
  })

  it('requires a value for the new field even if the old one is retired', () => {
    expect(
      problemsOf([{ 'state.a': 'number' }], [{ 'state.b': 'number' }, { retired: ['a'] }]),
    ).toEqual([expect.stringContaining('order.b is new')])
  })

  it('does not count a sample whose value is undefined', () => {
    expect(problemsOf([{}], [{ 'state.a': 'number' }, { state: { a: undefined } }])).toHaveLength(1)
  })

  it('reports a lost literal although its kind is in accepts', () => {
    const after: Release = [{ 'state.a': "'x'" }, { accepts: ['a: string'] }]
    expect(problemsOf([{ 'state.a': "'x' 'y'" }], after)).toHaveLength(1)
  })

  it('offers a storedAs line for a renamed collection', () => {
    expect(problemsOf(rows(['deposits']), rows(['holds']))[0]).toContain(
      "add storedAs: { holds: 'deposits' }",
    )
  })

  it('passes collections that are added, removed, or retired beside a new one', () => {
    const last = rows(['a', 'e'], { retired: ['d'] })
    expect(problemsOf(rows(['a']), rows(['a', 'b']), rows(['a']), rows(['a', 'd']), last)).toEqual(
      [],
    )
  })

  it('compares a collection that returns with its stored rows', () => {
    const [kinds, options = {}] = rows(['a'])
    const changed: Release = [{ ...kinds, 'collections/a.n': 'string' }, options]
    expect(problemsOf(rows(['a']), rows([]), rows([]), changed)).toEqual([
      expect.stringContaining('order.a.n may still be number'),
    ])
  })

  it('keeps the lines of a type that the app lacks, until it is retired', () => {
    const before = tableOf([{}])
    expect(compare(before, new Map(), defineApp({ name: 'shop' })).next).toEqual(before)
    expect(
      compare(before, new Map(), defineApp({ name: 'shop', retired: ['order'] })).next.size,
    ).toBe(0)
  })
})
