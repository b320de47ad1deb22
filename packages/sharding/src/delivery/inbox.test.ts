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

    expect(told(inbox.onMessage(message(3, 0)))).toEqual([3])
    expect(told(inbox.onMessage(message(5, 3)))).toEqual([])
    expect(told(inbox.onMessage(message(5, 3)))).toEqual([])
    expect(told(inbox.onConfirmed(5))).toEqual([])
    expect(told(inbox.onConfirmed(3))).toEqual(['3, again behind none'])
    expect([told(inbox.deliverNext()), told(inbox.deliverNext())]).toEqual([[5], []])
  })

  it('delivers nothing, and requests a resend only once, until a message without a predecessor arrives', () => {
    const inbox = new Inbox()

    expect(told(inbox.onMessage(message(8, 7)))).toEqual(['0, again behind 0'])
    expect(told(inbox.onMessage(message(9, 8)))).toEqual([])
    expect(told(inbox.onMessage(message(8, 0)))).toEqual([8])
  })

  it('requests a resend only once when several messages arrive after a gap', () => {
    const inbox = new Inbox()
    inbox.onMessage(message(1, 0))

    expect(told(inbox.onMessage(message(3, 2)))).toEqual(['0, again behind 1'])
    expect(told(inbox.onMessage(message(4, 3)))).toEqual([])
  })

  it("replies to a producer's reminder with the last confirmed sequence number, and requests a resend only if a message is missing", () => {
    const inbox = new Inbox()
    inbox.onMessage(message(1, 0))
    inbox.onMessage(message(2, 1))

    expect(told(inbox.onReminder(2))).toEqual(['0, again behind none'])
    expect(told(inbox.onReminder(3))).toEqual(['0, again behind 2'])
  })

  it('requests no resend after a consumer failure until the producer sends a reminder', () => {
    const inbox = new Inbox()
    inbox.onMessage(message(1, 0))
    inbox.onConfirmed(1)
    inbox.onMessage(message(2, 0))
    inbox.onMessage(message(3, 2))

    inbox.discardUnconfirmed()

    expect(told(inbox.onMessage(message(4, 3)))).toEqual([])
    expect(told(inbox.onReminder(4))).toEqual(['1, again behind 1'])
  })

  it('requests a resend when its consumer stops only if it still holds unconfirmed messages', () => {
    const [idle, busy] = [new Inbox(), new Inbox()]
    for (const inbox of [idle, busy]) {
      inbox.onMessage(message(1, 0))
      inbox.onConfirmed(1)
    }
    busy.onMessage(message(2, 1))

    expect([idle, busy].map((inbox) => told(inbox.onEntityStopped()))).toEqual([
      [],
      ['1, again behind 1'],
    ])
  })
})
