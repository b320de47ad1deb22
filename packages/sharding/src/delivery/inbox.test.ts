import { describe, expect, it } from 'vitest'
import { Inbox, type InboxEffect, type Numbered } from './inbox.ts'

const message = (seqNr: number, previousSeqNr: number): Numbered => ({ seqNr, previousSeqNr })

/** What happens: deliveries by number, receipts as confirmed and what is wanted again behind. */
function told(effects: readonly InboxEffect<Numbered>[]): (number | string)[] {
  return effects.map((effect) =>
    effect.type === 'Deliver'
      ? effect.message.seqNr
      : `${effect.confirmedSeqNr}, again behind ${effect.resendAfterSeqNr ?? 'none'}`,
  )
}

describe('Inbox', () => {
  it('delivers messages one at a time and in order, and drops duplicates', () => {
    const inbox = new Inbox()

    expect(told(inbox.received(message(3, 0)))).toEqual([3])
    expect(told(inbox.received(message(5, 3)))).toEqual([])
    expect(told(inbox.received(message(5, 3)))).toEqual([])
    expect(told(inbox.confirmed(5))).toEqual([])
    expect(told(inbox.confirmed(3))).toEqual(['3, again behind none'])
    expect([told(inbox.next()), told(inbox.next())]).toEqual([[5], []])
  })

  it('delivers nothing, and requests a resend only once, until a message without a predecessor arrives', () => {
    const inbox = new Inbox()

    expect(told(inbox.received(message(8, 7)))).toEqual(['0, again behind 0'])
    expect(told(inbox.received(message(9, 8)))).toEqual([])
    expect(told(inbox.received(message(8, 0)))).toEqual([8])
  })

  it('requests a resend only once when several messages arrive after a gap', () => {
    const inbox = new Inbox()
    inbox.received(message(1, 0))

    expect(told(inbox.received(message(3, 2)))).toEqual(['0, again behind 1'])
    expect(told(inbox.received(message(4, 3)))).toEqual([])
  })

  it("replies to a producer's reminder with the last confirmed sequence number, and requests a resend only if a message is missing", () => {
    const inbox = new Inbox()
    inbox.received(message(1, 0))
    inbox.received(message(2, 1))

    expect(told(inbox.reminded(2))).toEqual(['0, again behind none'])
    expect(told(inbox.reminded(3))).toEqual(['0, again behind 2'])
  })

  it('requests no resend after a consumer failure until the producer sends a reminder', () => {
    const inbox = new Inbox()
    inbox.received(message(1, 0))
    inbox.confirmed(1)
    inbox.received(message(2, 0))
    inbox.received(message(3, 2))

    inbox.interrupted()

    expect(told(inbox.received(message(4, 3)))).toEqual([])
    expect(told(inbox.reminded(4))).toEqual(['1, again behind 1'])
  })

  it('requests a resend when its consumer stops only if it still holds unconfirmed messages', () => {
    const [idle, busy] = [new Inbox(), new Inbox()]
    for (const inbox of [idle, busy]) {
      inbox.received(message(1, 0))
      inbox.confirmed(1)
    }
    busy.received(message(2, 1))

    expect([idle, busy].map((inbox) => told(inbox.ended()))).toEqual([[], ['1, again behind 1']])
  })
})
