import { expect, it } from 'vitest'
import { WorkLimit } from '../work/work-limit.ts'
import { EntityData } from '../../record/data/entity-data.ts'
import { eraseGarbage } from './eraser.ts'
import { Memory } from '../../record/memory.ts'

it('eraseGarbage holds its WorkLimit permit until the store has finished erasing a page of rows', async () => {
  const limit = new WorkLimit(1)
  const data = new EntityData({ erasing: 'd/' }, new Memory(4_000))
  const permitsDuringWrite: number[] = []
  let writing = Promise.resolve()
  const entity = {
    failure: undefined,
    durable: () => writing,
    firstRows: async () => [{ key: 'd/old/c/items/a', bytes: new Uint8Array() }],
    changed(): void {
      writing = writing.then(() => void permitsDuringWrite.push(limit.running))
    },
  }
  await eraseGarbage(entity, data, limit, 'box')
  await writing
  expect(permitsDuringWrite).toEqual([1])
  expect(limit.running).toBe(0)
})
