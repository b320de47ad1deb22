import { expect, it } from 'vitest'
import { mirror } from '../actors/mirror.ts'
import { defineApp } from '../api/app.ts'
import { entity } from '../api/entity.ts'
import type { Entity } from '../store/transfer/items.ts'
import { StoreCheck } from './store-check.ts'

const app = defineApp({ name: 'bank', entities: { jar: entity('jar', { state: 0, methods: {} }) } })
const JAR = Buffer.from('{"troupe":1,"state":5}')

function check(items: readonly (Partial<Entity> & { id: string })[], limit?: number): string[] {
  const checker = new StoreCheck(app, limit)
  for (const item of items) checker.add({ kind: 'entity', revision: 1, tags: [], ...item })
  return checker.findings.map(({ code, type, count, examples }) =>
    [code, type, count, ...examples].join(' '),
  )
}

it('StoreCheck reports an existing record of an unknown entity type as BEHAVIOR_UNCHECKED', () => {
  expect(
    check([
      { id: 'jar|ann', bytes: JAR },
      { id: 'purse|ann', bytes: Buffer.from('{}') },
      { id: 'purse|gone', deleted: true },
      { id: 'purse|only-read', revision: 0 },
      { id: 'ledger|ann' },
      { id: 'office', bytes: Buffer.from('{}') },
    ]),
  ).toEqual([
    'BEHAVIOR_UNCHECKED ledger 1 ann',
    'BEHAVIOR_UNCHECKED other ids 1 office',
    'BEHAVIOR_UNCHECKED purse 1 ann',
  ])
})

it('StoreCheck reports the first 50 unknown entity types separately, and the rest in one finding', () => {
  const notes = check(Array.from({ length: 1_000 }, (_, i) => ({ id: `${i}|cart` })))
  expect(notes).toHaveLength(51)
  expect(notes.at(-1)).toMatch(/other ids 950 50\|cart/)
})

it('StoreCheck reports the stored records of durable CRDT keys as KEYS_UNCHECKED', () => {
  const checker = new StoreCheck(app)
  checker.add({ kind: 'key', slot: 'a', number: 1, bytes: Buffer.alloc(1) })
  expect(checker.findings).toMatchObject([{ code: 'KEYS_UNCHECKED', count: 1 }])
})

it('StoreCheck stops checking entities at its limit, and reports the rest as LIMIT_REACHED', () => {
  const jars = ['a', 'b', 'c'].map((id) => ({ id: `jar|${id}`, bytes: JAR }))
  expect(check(jars, 1)).toEqual(['LIMIT_REACHED jar 2 b c'])
})

it("StoreCheck reports the states for which a mirror's function fails as MIRROR_FAILS", () => {
  const mirrors = [
    mirror('throws', (count: number) => 'x'.repeat(4 - count)),
    mirror('large', (count: number) => 'x'.repeat(count * 500)),
    mirror('fine', (count: number) => count),
  ]
  const jar = entity('jar', { state: 0, mirrors, methods: {} })
  const settings = { replicator: { valueBytesMax: 2_000 } }
  const checker = new StoreCheck(defineApp({ name: 'bank', entities: { jar }, settings }))

  checker.add({ kind: 'entity', revision: 1, tags: [], id: 'jar|ann', bytes: JAR })

  expect(checker.findings).toMatchObject([
    { code: 'MIRROR_FAILS', name: 'large', examples: ['ann'] },
    { code: 'MIRROR_FAILS', name: 'throws', examples: ['ann'] },
  ])
})
