import { expect, it } from 'vitest'
import type { ActorCell } from './actor-cell.ts'
import { ChildTable } from './child-table.ts'

const child = (name: string): ActorCell => ({ name }) as ActorCell

it('ChildTable finds children by name, lists them in insertion order, and deletes them', () => {
  const table = new ChildTable()
  const children = ['b', 'a', 'c'].map(child)
  for (const each of children) table.add(each)
  expect(table.get('a')).toBe(children[1])
  expect(table.get('d')).toBeUndefined()
  expect([...table.values()]).toEqual(children)
  table.delete(children[1] as ActorCell)
  expect(table.get('a')).toBeUndefined()
  expect(table.size).toBe(2)
})

// `hashName` makes the same of both.
it.each([
  ['aj.xg', 'ape.e'],
  ['ape.e', 'aj.xg'],
])(
  'ChildTable deletes %s without losing %s, although the two names have the same hash',
  (first, second) => {
    const table = new ChildTable()
    const [one, other] = [child('aj.xg'), child('ape.e')]
    table.add(one)
    expect(table.get('ape.e')).toBeUndefined()
    table.add(other)
    expect(table.get('aj.xg')).toBe(one)
    expect(table.get('ape.e')).toBe(other)
    table.delete(table.get(first) as ActorCell)
    expect(table.get(first)).toBeUndefined()
    expect(table.get(second)?.name).toBe(second)
    table.delete(table.get(second) as ActorCell)
    expect(table.size).toBe(0)
  },
)
