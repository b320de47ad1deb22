import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { writeMajority, writeMajorityPlus } from '../consistency.ts'
import { type Round, WaitingWrites } from './waiting-writes.ts'

const level = writeMajority()

describe('WaitingWrites', () => {
  it('gives each new write a round of its own, and returns its caller once', () => {
    const writes = new WaitingWrites<string, string>()
    const first = writes.add('prices', level, 3, 'ann')
    writes.add('prices', level, 4, 'bob')

    expect(first).toMatchObject({ key: 'prices', from: 3, isRetry: false })
    expect([writes.settle(first), writes.settle(first)]).toEqual([['ann'], []])
    expect([writes.size, writes.nextRetry()]).toEqual([1, undefined])
  })

  it('retries the failed writes of one key and level in one round, from the earliest change', () => {
    const writes = new WaitingWrites<string, string>()
    const rounds = [
      writes.add('prices', level, 4, 'bob'),
      writes.add('prices', writeMajorityPlus({ additional: 1 }), 5, 'cem'),
      writes.add('stock', level, 0, 'dan'),
      writes.add('prices', level, 3, 'ann'),
    ]
    for (const round of rounds) writes.postpone(round, true)
    const retries = Array.from({ length: writes.dueRetries }, () => writes.nextRetry()!)

    expect(retries.map((round) => [round.key, round.from, writes.settle(round)])).toEqual([
      ['prices', 3, ['bob', 'ann']],
      ['prices', 5, ['cem']],
      ['stock', 0, ['dan']],
    ])
  })

  it('does not let a running retry confirm a write that failed after it began', () => {
    const writes = new WaitingWrites<string, string>()
    writes.postpone(writes.add('prices', level, 0, 'ann'), true)
    const retry = writes.nextRetry()!
    writes.postpone(writes.add('prices', level, 1, 'bob'), true)

    expect(writes.settle(retry)).toEqual(['ann'])
    expect(writes.settle(writes.nextRetry()!)).toEqual(['bob'])
  })

  it('doubles the time of a round after a timeout, up to 30 s, but not after another failure', () => {
    const writes = new WaitingWrites<string, string>()
    let round = writes.add('prices', level, 0, 'ann')
    const times = [false, true, true, true, true, true, true].map((hasTimedOut) => {
      writes.postpone(round, hasTimedOut)
      round = writes.nextRetry()!
      return round.timeoutMs / 1_000
    })

    expect(times).toEqual([1, 2, 4, 8, 16, 30, 30])
  })

  it('limits the retries that run at once, and takes the keys in turn', () => {
    const writes = new WaitingWrites<string, string>(10, 2)
    for (const key of ['a', 'b', 'c']) writes.postpone(writes.add(key, level, 0, key), true)
    const [a, b] = [writes.nextRetry(), writes.nextRetry()] as [Round<string>, Round<string>]
    expect(writes.nextRetry()).toBeUndefined()
    writes.postpone(a, true)
    writes.settle(b)

    expect([writes.nextRetry()?.key, writes.nextRetry()?.key]).toEqual(['c', 'a'])
  })

  it('is full at its limit, whether the writes are running or postponed', () => {
    const writes = new WaitingWrites<string, string>(2)
    writes.postpone(writes.add('prices', level, 0, 'ann'), true)
    const round = writes.add('prices', level, 1, 'bob')
    expect(writes.isFull).toBe(true)
    writes.settle(round)

    expect(writes.isFull).toBe(false)
  })

  it('returns every caller from removeAll, and ignores the rounds that end afterwards', () => {
    const writes = new WaitingWrites<string, string>()
    writes.postpone(writes.add('prices', level, 0, 'ann'), true)
    const [confirmed, failed] = ['bob', 'cem'].map((name) => writes.add('stock', level, 0, name))

    expect(writes.removeAll()).toEqual(['ann', 'bob', 'cem'])
    expect(writes.settle(confirmed!)).toEqual([])
    writes.postpone(failed!, true)
    expect([writes.size, writes.nextRetry()]).toEqual([0, undefined])
  })
})

it('WaitingWrites keeps its invariants after each step of any sequence of calls', async () => {
  const levels = [level, writeMajority({ minCap: 3 })]
  const step = fc.record({
    type: fc.constantFrom('add', 'add', 'postpone', 'postpone', 'retry', 'retry', 'settle'),
    pick: fc.nat(11),
  })

  await fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 200 }), (steps) => {
      type Write = Pick<Round<string>, 'key' | 'level' | 'from'>
      const writes = new WaitingWrites<string, Write>(12, 2)
      const waiting = new Set<Write>()
      /** The writes that existed when each running round began. Only those can it confirm. */
      const running = new Map<Round<string>, ReadonlySet<Write>>()
      const begin = (round: Round<string> | undefined) =>
        round && running.set(round, new Set(waiting))
      const settle = (round: Round<string>) => {
        for (const write of writes.settle(round)) {
          expect(waiting.delete(write), 'a caller is returned once').toBe(true)
          expect(running.get(round)).toContain(write)
          expect([round.key, round.level]).toEqual([write.key, write.level])
          expect(round.from).toBeLessThanOrEqual(write.from)
        }
        running.delete(round)
      }
      for (const [from, { type, pick }] of steps.entries()) {
        const round = [...running.keys()][pick % running.size]
        if (type === 'retry') begin(writes.nextRetry())
        else if (type === 'add' && !writes.isFull) {
          const write = { key: `key-${pick % 3}`, level: levels[pick % 2]!, from }
          waiting.add(write)
          begin(writes.add(write.key, write.level, from, write))
        } else if (type === 'settle' && round !== undefined) settle(round)
        else if (type === 'postpone' && round !== undefined) {
          writes.postpone(round, pick % 2 === 0)
          running.delete(round)
        }
        expect(writes.size).toBe(waiting.size)
        expect(writes.size).toBeLessThanOrEqual(12)
        expect([...running.keys()].filter(({ isRetry }) => isRetry).length).toBeLessThanOrEqual(2)
      }
      // Once every round succeeds, no write is left behind.
      do for (const round of running.keys()) settle(round)
      while (begin(writes.nextRetry()))
      expect([waiting.size, writes.size]).toEqual([0, 0])
    }),
  )
})
