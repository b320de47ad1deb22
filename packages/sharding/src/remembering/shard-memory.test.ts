import { describe, expect, it } from 'vitest'
import { ShardMemory } from './shard-memory.ts'

function ready(): ShardMemory {
  const memory = new ShardMemory()
  memory.loaded(() => false)
  return memory
}

describe('ShardMemory', () => {
  it('writes nothing until the stored entities are loaded, and then only the ids that are not stored yet', () => {
    const memory = new ShardMemory()
    memory.remember('old')
    memory.remember('new')
    expect(memory.next()).toBeUndefined()

    expect(memory.loaded((id) => id === 'old')).toEqual(['old'])
    expect(memory.next()).toEqual({ remember: ['new'], forget: [] })
  })

  it('batches the changes that arrive during a write', () => {
    const memory = ready()
    memory.remember('a')
    memory.next()
    for (const id of ['b', 'c', 'd']) memory.remember(id)
    expect(memory.next()).toBeUndefined()

    expect(memory.written(true)).toEqual(['a'])
    expect(memory.next()).toEqual({ remember: ['b', 'c', 'd'], forget: [] })
  })

  it('keeps only the last remember or forget call for each entity', () => {
    const memory = ready()
    memory.remember('a')
    memory.forget('a')
    memory.forget('b')
    memory.remember('b')

    expect(memory.next()).toEqual({ remember: ['b'], forget: ['a'] })
  })

  it('stores an entity again if it is remembered while its removal is being written', () => {
    const memory = ready()
    memory.forget('a')
    memory.next()
    memory.remember('a')
    expect(memory.isChanging('a')).toBe(true)

    expect(memory.written(true)).toEqual([])
    expect(memory.next()).toEqual({ remember: ['a'], forget: [] })
  })

  it("does not write an entity's id twice if remember is called again while that id is being written", () => {
    const memory = ready()
    memory.remember('a')
    memory.next()
    memory.remember('a')
    memory.written(true)

    expect(memory.next()).toBeUndefined()
    expect(memory.isChanging('a')).toBe(false)
  })

  it('retries a failed write, using the latest remember or forget call for each entity', () => {
    const memory = ready()
    memory.remember('a')
    memory.remember('b')
    memory.next()
    memory.forget('b')

    expect(memory.written(false)).toEqual([])
    expect(memory.next()).toEqual({ remember: ['a'], forget: ['b'] })
  })
})
