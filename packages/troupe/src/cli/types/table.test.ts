import { describe, expect, it } from 'vitest'
import { fieldPath, fieldsOf, formatTable, parseTable } from './table.ts'

describe('the table of troupe types', () => {
  it('keeps names that contain the characters of a path', () => {
    const names = ['a.b', '#1', '100%', '%2e', '"', '__proto__']
    const table = new Map(names.map((name) => [fieldPath('order/state', name), ['number']]))
    const parsed = parseTable(formatTable(table), 'file')
    expect(fieldsOf(parsed).get('order/state')?.toSorted()).toEqual(names.toSorted())
  })

  it('reads an empty table', () => {
    expect(parseTable(formatTable(new Map()), 'file').size).toBe(0)
  })

  it.each([
    ['{\n<<<<<<< HEAD\n=======\n>>>>>>> other\n}', 'has a merge conflict'],
    ['{ "format": 1, "types": {', 'is not JSON'],
    ['null', 'lacks "format" or "types"'],
    ['{ "format": 1, "types": [] }', 'lacks "format" or "types"'],
    ['{ "format": 2 }', 'Upgrade Troupe'],
    ['{ "format": 1, "types": { "a/state": "object" } }', 'is damaged at a/state'],
  ])('refuses %j', (text, message) => {
    expect(() => parseTable(text, 'file')).toThrow(message)
  })
})
