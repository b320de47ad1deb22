import { expect, it } from 'vitest'
import { type Arrival, Inbox } from './inbox.ts'
import { callOf, forSeeds, START } from '../record/machines.test-support.ts'
import type { Call } from '../record/protocol.ts'

it('Inbox counts each waiting call once, even when different callers use the same sequence numbers', () => {
  forSeeds(4, (dice) => {
    const inbox = new Inbox({ calls: 0, firsts: 0, bytes: 0 })
    const model = new Map<string, { arrival: Arrival; call: Call; size: number }>()
    for (let i = 0; i < 100; i++) {
      const more = dice.pick([undefined, [{ callId: 's', method: 'm', args: '[1]' }]])
      const call = callOf({ caller: dice.pick(['a', 'b', 'c']), sequence: dice.below(3), more })
      const id = `${call.caller}${call.sequence}`
      const known = model.get(id)
      expect(inbox.merge({ ...call, isRetry: true }, 0)).toBe(known !== undefined)
      if (known === undefined)
        model.set(id, { arrival: inbox.add(call, START, 0), call, size: more ? 5 : 2 })
      else if (dice.oneIn(2)) {
        inbox.start(inbox.get(known.call))
        known.size = 0
      } else {
        inbox.finish(known.arrival)
        model.delete(id)
      }

      const sizes = [...model.values()].map(({ size }) => size).filter(Boolean)
      expect([inbox.count, inbox.characters]).toEqual([
        sizes.length,
        sizes.reduce((a, b) => a + b, 0),
      ])
      expect(inbox.first(2).map(({ caller, sequence }) => caller + sequence)).toEqual(
        [...model.keys()].slice(0, 2),
      )
    }
  })
})

it("Inbox.merge gives a queued call the reply address and deadline of the call's retry", () => {
  const inbox = new Inbox({ calls: 0, firsts: 0, bytes: 0 })
  const more = [{ callId: 's', method: 'm', args: '[]' }]
  const arrival = inbox.add(callOf({ more }), START, 0)
  const repeat = callOf({ isRetry: true, deadline: START + 1e6, more: [] })
  inbox.merge(repeat, 0)

  expect(arrival).toMatchObject({ call: { ...repeat, more }, arrivedAt: START, isRerun: false })
  expect(arrival.call.replyTo).toBe(repeat.replyTo)
})

it('Inbox.merge keeps the reply address and deadline of a retry when the first attempt arrives after the retry', () => {
  const inbox = new Inbox({ calls: 0, firsts: 0, bytes: 0 })
  const retry = callOf({ isRetry: true, deadline: START + 9 })
  const arrival = inbox.add(retry, START, 0)

  expect(inbox.merge(callOf({ deadline: START }), 0)).toBe(true)
  expect([arrival.call, inbox.count]).toEqual([retry, 1])
})
