import { describe, expect, it } from 'vitest'
import { RememberedIdChanges } from './remembered-id-changes.ts'

function ready(): RememberedIdChanges {
  const memory = new RememberedIdChanges()
  memory.onIdsLoaded(() => false)
  return memory
}

describe('RememberedIdChanges', () => {
  it('writes nothing until the stored entities are loaded, and then only the ids that are not stored yet', () => {
    const memory = new RememberedIdChanges()
    memory.remember('old')
    memory.remember('new')
    expect(memory.takeBatch()).toBeUndefined()

    expect(memory.onIdsLoaded((id) => id === 'old')).toEqual(['old'])
    expect(memory.takeBatch()).toEqual({ remember: ['new'], forget: [] })
  })

  it('batches the changes that arrive during a write', () => {
    const memory = ready()
    memory.remember('a')
    memory.takeBatch()
    for (const id of ['b', 'c', 'd']) memory.remember(id)
    expect(memory.takeBatch()).toBeUndefined()

    expect(memory.onBatchWritten(true)).toEqual(['a'])
    expect(memory.takeBatch()).toEqual({ remember: ['b', 'c', 'd'], forget: [] })
  })

  it('keeps only the last remember or forget call for each entity', () => {
    const memory = ready()
    memory.remember('a')
    memory.forget('a')
    memory.forget('b')
    memory.remember('b')

    expect(memory.takeBatch()).toEqual({ remember: ['b'], forget: ['a'] })
  })

  it('stores an entity again if it is remembered while its removal is being written', () => {
    const memory = ready()
    memory.forget('a')
    memory.takeBatch()
    memory.remember('a')
    expect(memory.hasPendingChange('a')).toBe(true)

    expect(memory.onBatchWritten(true)).toEqual([])
    expect(memory.takeBatch()).toEqual({ remember: ['a'], forget: [] })
  })

  it("does not write an entity's id twice if remember is called again while that id is being written", () => {
    const memory = ready()
    memory.remember('a')
    memory.takeBatch()
    memory.remember('a')
    memory.onBatchWritten(true)

    expect(memory.takeBatch()).toBeUndefined()
    expect(memory.hasPendingChange('a')).toBe(false)
  })

  it('retries a failed write, using the latest remember or forget call for each entity', () => {
    const memory = ready()
    memory.remember('a')
    memory.remember('b')
    memory.takeBatch()
    memory.forget('b')

    expect(memory.onBatchWritten(false)).toEqual([])
    expect(memory.takeBatch()).toEqual({ remember: ['a'], forget: ['b'] })
  })
})
