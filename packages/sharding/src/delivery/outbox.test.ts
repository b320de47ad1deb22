import { describe, expect, it } from 'vitest'
import { Outbox, type OutboxEffect, type OutboxSettings } from './outbox.ts'
import { defaultShardingProducerSettings } from './settings.ts'

function outbox(settings: Partial<OutboxSettings> = {}, isDurable = false): Outbox<string> {
  return new Outbox({ ...defaultShardingProducerSettings, ...settings }, isDurable)
}

/** What is sent: letters as the number after the one before it, and reminders. */
function sent(effects: readonly OutboxEffect<string>[]): string[] {
  return effects.flatMap((effect) => {
    if (effect.type === 'Remind') return [`all up to ${effect.seqNr}?`]
    return effect.type === 'Send' ? [`${effect.letter.seqNr} after ${effect.previousSeqNr}`] : []
  })
}

const post = (box: Outbox<string>, entityId: string, now = 0): string[] =>
  sent(box.accept({ entityId, message: 'm' }, now).effects)

const heard = (confirmedSeqNr: number, resendAfterSeqNr?: number, isAnswer = false) => ({
  entityId: 'a',
  confirmedSeqNr,
  resendAfterSeqNr,
  isAnswer,
})

describe('Outbox', () => {
  it('tags each message with the sequence number of the previous unconfirmed message for the same entity', () => {
    const box = outbox()

    expect([post(box, 'a'), post(box, 'b'), post(box, 'a'), post(box, 'a')].flat()).toEqual([
      '1 after 0',
      '2 after 0',
      '3 after 1',
      '4 after 3',
    ])
    box.onAcknowledgement(heard(4), 0)
    expect(post(box, 'a')).toEqual(['5 after 0'])
  })

  it('keeps at most windowMax unconfirmed messages in flight per entity, and tracks which entities have room', () => {
    const box = outbox({ windowMax: 2 })
    post(box, 'b')
    post(box, 'a')
    post(box, 'a')
    expect([[...box.entitiesWithDemand], [...box.bufferedByEntity]]).toEqual([['b'], [['a', 0]]])

    expect([post(box, 'a'), post(box, 'a')]).toEqual([[], []])
    expect([[...box.bufferedByEntity], box.bufferedCount, box.size]).toEqual([[['a', 2]], 2, 5])

    expect(sent(box.onAcknowledgement(heard(2), 0))).toEqual(['4 after 3'])
    expect(sent(box.onAcknowledgement(heard(5), 0))).toEqual(['5 after 0'])
    expect([
      [...box.entitiesWithDemand].toSorted(),
      [...box.bufferedByEntity],
      box.bufferedCount,
    ]).toEqual([['a', 'b'], [], 0])
  })

  it('resends the messages after the sequence number that an entity requests', () => {
    const box = outbox()
    for (let n = 1; n <= 4; n++) post(box, 'a')

    expect(sent(box.onAcknowledgement(heard(1, 2), 0))).toEqual(['3 after 2', '4 after 3'])
  })

  it('honors a repeated resend request only if the entity has since confirmed more messages or is replying to a reminder', () => {
    const box = outbox()
    for (let n = 1; n <= 3; n++) post(box, 'a')

    expect(sent(box.onAcknowledgement(heard(0, 2), 0))).toEqual(['3 after 2'])
    expect(sent(box.onAcknowledgement(heard(0, 2), 0))).toEqual([])
    expect(sent(box.onAcknowledgement(heard(1, 2), 0))).toEqual(['3 after 2'])
    expect(sent(box.tick(60_000))).toEqual(['all up to 3?'])
    expect(sent(box.onAcknowledgement(heard(1, 2), 60_000))).toEqual([])
    expect(sent(box.onAcknowledgement(heard(1, 2, true), 60_000))).toEqual(['3 after 2'])
  })

  it('delays a resend to a newly started entity by 250 ms, and omits messages that are confirmed meanwhile', () => {
    const box = outbox({ resendMinMs: 2_000 })
    for (let n = 1; n <= 3; n++) post(box, 'a')

    expect(sent(box.onAcknowledgement(heard(0, 0), 1_000))).toEqual([])
    box.onAcknowledgement(heard(1), 1_100)
    expect(sent(box.tick(1_249))).toEqual([])

    expect(sent(box.tick(1_250))).toEqual(['2 after 0', '3 after 2'])
    // It was asked for before the copies have come.
    box.onAcknowledgement(heard(0, 0), 1_300)
    expect(sent(box.tick(3_000))).toEqual([])
  })

  it('sends reminders to an unresponsive entity at intervals that double up to resendMaxMs', () => {
    const box = outbox({ resendMinMs: 2_000, resendMaxMs: 5_000 })
    post(box, 'a')
    post(box, 'a')
    const reminders = Array.from({ length: 20 }, (_, second) => second).filter(
      (second) => sent(box.tick(second * 1_000))[0] === 'all up to 2?',
    )

    expect(reminders).toEqual([2, 6, 11, 16])
    box.onAcknowledgement(heard(1), 20_000)
    expect([sent(box.tick(21_000)), sent(box.tick(22_000))]).toEqual([[], ['all up to 2?']])
  })

  it('forgets an idle entity after forgetAfterMs, but not an entity with unconfirmed messages', () => {
    const box = outbox({ forgetAfterMs: 10_000 })
    post(box, 'a')
    post(box, 'b')
    box.onAcknowledgement(heard(1), 1_000)

    box.tick(10_999)
    expect(box.entityCount).toBe(2)
    box.tick(11_000)
    expect([box.entityCount, [...box.entitiesWithDemand]]).toEqual([1, ['b']])
    expect(post(box, 'a', 11_000)).toEqual(['3 after 0'])
  })

  it('sends a message only after the durable queue has stored that message and all earlier messages', () => {
    const box = outbox({}, true)
    const first = { seqNr: 1, entityId: 'a', message: 'm' }
    expect(box.accept(first, 0).effects).toEqual([{ type: 'Store', letter: first }])
    expect(post(box, 'a')).toEqual([])

    expect(sent(box.onStored({ ...first, seqNr: 2 }, 0))).toEqual([])
    expect(sent(box.tick(60_000))).toEqual([])
    expect(sent(box.onStored(first, 0))).toEqual(['1 after 0', '2 after 1'])
  })

  it('ignores confirmations from unknown entities or with invalid sequence numbers, and never confirms an unsent message', () => {
    const box = outbox({ windowMax: 1 })
    post(box, 'a')
    post(box, 'a')

    expect(box.onAcknowledgement({ ...heard(1), entityId: 'b' }, 0)).toEqual([])
    expect(box.onAcknowledgement(heard(NaN), 0)).toEqual([])
    // No entity has confirmed what it was never sent.
    box.onAcknowledgement(heard(99), 0)
    expect(box.unconfirmed.map(({ seqNr }) => seqNr)).toEqual([2])
    box.onAcknowledgement(heard(1, 1), 0)
    // There is nothing that could be missing.
    box.onAcknowledgement(heard(2, 0), 0)
    expect(post(box, 'a')).toEqual(['3 after 0'])
    expect(sent(box.tick(1_000))).toEqual([])
  })
})
