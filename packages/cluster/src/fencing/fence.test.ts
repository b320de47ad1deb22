import { type ActorCell, RuntimeEntry } from '@troupe/actor/spi'
import { describe, expect, it } from 'vitest'
import { Fence } from './fence.ts'

function fence(max = 10): {
  readonly fence: Fence
  readonly close: (isFenced: boolean) => void
  readonly clock: { now: number }
  readonly dropped: unknown[]
} {
  let isFenced = false
  const dropped: unknown[] = []
  const clock = { now: 0 }
  const made = new Fence(
    max,
    () => clock.now,
    (message) => dropped.push(message),
  )
  made.setGuard({ isFenced: () => isFenced })
  return { fence: made, close: (closed) => void (isFenced = closed), clock, dropped }
}

/** An actor in whose mailbox messages lie. */
function actor(): {
  readonly cell: ActorCell
  readonly rounds: { runCount: number }
  readonly given: unknown[]
} {
  const given: unknown[] = []
  const rounds = { runCount: 1 }
  const cell = {
    dispatcher: rounds,
    requeueWithheld: ({ value }: RuntimeEntry) => given.push(value),
  }
  return { cell: cell as unknown as ActorCell, rounds, given }
}

const message = (value: string): RuntimeEntry => new RuntimeEntry('Observed', undefined, value)

describe('Fence', () => {
  it('closes at the next turn() call once its guard reports that the node is fenced', () => {
    const { fence: each, close } = fence()
    each.onFrameArrived()
    expect(each.isClosed).toBe(false)

    close(true)
    each.onFrameArrived()

    expect(each.isClosed).toBe(true)
  })

  it('runs each delivery that was deferred with hold() once, in order, when it opens', () => {
    const { fence: each } = fence()
    const done: string[] = []
    for (const name of ['first', 'second']) {
      each.hold(
        () => done.push(name),
        () => done.push(`${name} dropped`),
      )
    }

    each.open()
    each.open()

    expect(done).toEqual(['first', 'second'])
    expect(each.isClosed).toBe(false)
  })

  it('drops a deferred delivery that exceeds its capacity, and drops the remaining deferred deliveries on discard()', () => {
    const { fence: each } = fence(1)
    const done: string[] = []
    for (const name of ['first', 'second']) {
      each.hold(
        () => done.push(name),
        () => done.push(`${name} dropped`),
      )
    }
    expect(done).toEqual(['second dropped'])

    each.dropHeldMessages()

    expect(done).toEqual(['second dropped', 'first dropped'])
  })

  it("withholds an actor's mailbox messages while closed, and returns them ahead of newer messages when it opens", () => {
    const { fence: each, close } = fence()
    const { cell, rounds, given } = actor()
    expect(each.withholds(message('free'), cell)).toBe(false)

    close(true)
    rounds.runCount++
    expect(each.withholds(message('first'), cell)).toBe(true)
    expect(each.withholds(message('second'), cell)).toBe(true)
    each.hold(
      () => given.push('arrived later'),
      () => {},
    )
    each.open()

    // Each is put in front of the others.
    expect(given).toEqual(['second', 'first', 'arrived later'])
  })

  it.each([
    ['at most 15 if messages are handled quickly', 0.000_1, 15],
    ['none if each message takes 0.1 ms', 0.1, 0],
  ])(
    'limits how many messages are still handled when the node becomes fenced in the middle of a dispatcher round: %s',
    (_, tookMs, most) => {
      const { fence: each, close, clock } = fence()
      const { cell } = actor()
      const takeNext = (): boolean => {
        clock.now += tookMs
        return each.isClosedForNextMessage(cell.dispatcher)
      }
      const passedAfter = (messages: number): number => {
        close(false)
        for (let i = 0; i < messages; i++) takeNext()
        close(true)
        let passed = 0
        while (!takeNext()) passed++
        return passed
      }

      const passed = Array.from({ length: 100 }, (_unused, messages) => passedAfter(messages))

      expect(Math.max(...passed)).toBe(most)
    },
  )

  it('closes at the start of the next dispatcher round after the node is fenced', () => {
    const { fence: each, close } = fence()
    const { cell, rounds } = actor()
    for (let i = 0; i < 100; i++) each.isClosedForNextMessage(cell.dispatcher)
    close(true)
    rounds.runCount++

    expect(each.isClosedForNextMessage(cell.dispatcher)).toBe(true)
  })

  it('drops the mailbox messages that it has withheld when discard() is called, and also any that arrive afterward', () => {
    const { fence: each, close, dropped } = fence()
    const { cell } = actor()
    close(true)
    each.withholds(message('kept'), cell)

    each.dropHeldMessages()
    each.withholds(message('late'), cell)

    expect(dropped).toEqual(['kept', 'late'])
  })
})
