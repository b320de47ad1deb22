import { expect, it } from 'vitest'
import { forSeeds } from '../../record/machines.test-support.ts'
import { WorkLimit } from './work-limit.ts'

it('WorkLimit grants a freed permit to the oldest waiter of the entity type that holds the fewest permits', () => {
  forSeeds(10, (dice) => {
    const max = 1 + dice.below(6)
    const limit = new WorkLimit(max)
    const running: string[] = []
    const waiting: { type: string; grant: () => void }[] = []
    const countOf = (type: string): number => running.filter((each) => each === type).length
    const hasRoom = (type: string): boolean => running.length < max || countOf(type) === 0
    const acquire = (type: string): unknown => {
      const isFree = hasRoom(type)
      expect(limit.tryAcquire(type)).toBe(isFree)
      if (isFree) return running.push(type)
      const grant = (): void => {
        const index = waiting.findIndex((each) => each.type === type)
        expect([waiting[index]?.grant === grant, hasRoom(type)]).toEqual([true, true])
        expect(countOf(type)).toBe(Math.min(...waiting.map((each) => countOf(each.type))))
        waiting.splice(index, 1)
        running.push(type)
      }
      waiting.push({ type, grant })
      return limit.wait(type, grant)
    }
    const takeOne = <T>(items: T[]): T[] => items.splice(dice.below(items.length || 1), 1)

    for (let i = 0; i < 150; i++) {
      dice.run(
        [6, () => acquire(dice.pick(['a', 'a', 'b', 'c']))],
        [4, () => takeOne(running).map((type) => limit.release(type))],
        [1, () => takeOne(waiting).map(({ type, grant }) => limit.cancel(type, grant))],
      )
      const isWasted = waiting.some(({ type }) => hasRoom(type))
      expect([limit.running, limit.waiting, isWasted]).toEqual([
        running.length,
        waiting.length,
        false,
      ])
    }
  })
})

it('WorkLimit serves the waiters that go first, newest first, before the others of their type', () => {
  const limit = new WorkLimit(1)
  const granted: string[] = []
  const wait = (name: string, goesFirst: boolean): (() => void) => {
    const grant = (): void => void granted.push(name)
    limit.wait('a', grant, goesFirst)
    return grant
  }
  limit.tryAcquire('a')
  wait('plain 1', false)
  wait('first 1', true)
  const cancelled = wait('first 2', true)
  wait('plain 2', false)
  wait('first 3', true)
  limit.cancel('a', cancelled)
  limit.cancel('a', cancelled)
  expect([limit.waiting, limit.waitingOf('a')]).toEqual([4, 4])
  for (let i = 0; i < 4; i++) limit.release('a')

  expect(granted).toEqual(['first 3', 'first 1', 'plain 1', 'plain 2'])
})
