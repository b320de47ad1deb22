import { describe, expect, it } from 'vitest'
import type { ActorRef } from '../refs/actor-ref.ts'
import { type ConsumerEffect, ConsumerWindow } from './consumer-window.ts'
import type { Sequenced, SequencedMessage } from './messages.ts'
import { type ConsumerControllerSettings, consumerControllerSettings } from './settings.ts'

function started(settings: Partial<ConsumerControllerSettings> = {}): ConsumerWindow<string> {
  const window = new ConsumerWindow<string>(consumerControllerSettings(settings))
  window.onConsumerStarted()
  return window
}

function message(
  seqNr: number,
  other: Partial<SequencedMessage<string>> = {},
): SequencedMessage<string> {
  return {
    type: 'SequencedMessage',
    producerId: 'p',
    incarnation: 'i1',
    session: 1,
    seqNr,
    isFirst: seqNr === 1,
    ack: false,
    message: `m${seqNr}`,
    producer: {} as ActorRef<unknown>,
    ...other,
  }
}

function part(seqNr: number, index: number, isLast: boolean): Sequenced<string> {
  const { message: _, ...numbers } = message(seqNr)
  return { ...numbers, type: 'SequencedChunk', index, isLast, bytes: Uint8Array.of(index) }
}

/** What is delivered. */
function delivered(effects: readonly ConsumerEffect<string>[]): string[] {
  return effects.flatMap((effect) =>
    effect.type === 'Deliver'
      ? [
          effect.parts
            .map((each) => ('message' in each ? each.message : `part ${each.index}`))
            .join(),
        ]
      : [],
  )
}

/** What is asked: confirmed, up to, again from. */
function asked(effects: readonly ConsumerEffect<string>[]): number[][] {
  return effects.flatMap((effect) =>
    effect.type === 'Request'
      ? [[effect.confirmedSeqNr, effect.requestUpToSeqNr, effect.resendFromSeqNr]]
      : [],
  )
}

describe('ConsumerWindow', () => {
  it('buffers messages until the consumer has started', () => {
    const window = new ConsumerWindow<string>(consumerControllerSettings())
    const effects = [
      ...window.onMessage(message(1), 0, false),
      ...window.onMessage(message(2), 0, false),
    ]
    expect(delivered(effects)).toEqual([])

    expect(delivered(window.onConsumerStarted())).toEqual(['m1'])
  })

  it('skips ahead to the first message of a newer producer session, without requesting the sequence numbers in between', () => {
    const window = started()
    window.onMessage(message(1), 0, false)
    window.onConfirmed(1, 0)

    const effects = window.onMessage(message(10, { session: 3, isFirst: true }), 0, false)

    expect(delivered(effects)).toEqual(['m10'])
    expect(asked(effects)).toEqual([[9, 59, 0]])
  })

  it('does not deliver a message that is marked as first but belongs to an older producer session', () => {
    const window = started()
    window.onMessage(message(1, { session: 2 }), 0, false)

    expect(
      delivered(window.onMessage(message(10, { session: 1, isFirst: true }), 0, false)),
    ).toEqual([])
  })

  it('switches back to a previous producer only while registering with it, and only for a new session', () => {
    const window = started()
    window.onMessage(message(1), 0, false)
    window.onConfirmed(1, 0)
    const other = { producerId: 'q', incarnation: 'j1' }
    expect(delivered(window.onMessage(message(1, { ...other, message: 'q1' }), 0, true))).toEqual([
      'q1',
    ])
    window.onConfirmed(1, 0)
    const again = { isFirst: true, session: 2 }

    expect(window.onMessage(message(2, again), 0, false)).toEqual([])
    expect(window.onMessage(message(2, { ...again, session: 1 }), 0, true)).toEqual([])
    expect(delivered(window.onMessage(message(2, again), 0, true))).toEqual(['m2'])
  })

  it("requests more messages from a new producer once the consumer confirms the previous producer's last message", () => {
    const window = started({ flowControlWindow: 2 })
    window.onMessage(message(1), 0, false)
    window.onProducerLost()
    const next = { incarnation: 'i2' }
    window.onMessage({ ...part(1, 0, false), ...next, isFirst: true }, 0, false)
    window.onMessage({ ...part(2, 1, false), ...next }, 0, false)

    expect(asked(window.onConfirmed(1, 0))).toEqual([[0, 4, 0]])
  })

  it('repeats the resend request for a missing message while the consumer is busy', () => {
    const window = started()
    window.onMessage(message(1), 0, false)
    expect(asked(window.onMessage(message(3), 0, false))).toEqual([[0, 50, 2]])

    expect(asked(window.tick(2_000))).toEqual([[0, 50, 2]])
  })

  it('sends a pending confirmation to the producer on the next timer tick, and only once, while the consumer is busy', () => {
    const window = started()
    for (const n of [1, 2, 3]) window.onMessage(message(n), 0, false)
    window.onConfirmed(1, 0)

    expect(asked(window.tick(2_000))).toEqual([[1, 51, 0]])
    expect(asked(window.tick(4_000))).toEqual([])
  })

  it('drops a chunked message that exceeds bufferMax, and confirms it to the producer', () => {
    const window = started({ flowControlWindow: 2, bufferMax: 2 })
    window.onMessage(part(1, 0, false), 0, false)
    window.onMessage(part(2, 1, false), 0, false)
    window.onMessage(part(3, 2, false), 0, false)
    const effects = window.onMessage(part(4, 3, true), 0, false)

    expect(delivered(effects)).toEqual([])
    expect(asked(effects).at(-1)).toEqual([4, 6, 0])
  })

  it('sends no requests or confirmations after the producer is lost', () => {
    const window = started()
    window.onMessage(message(1), 0, false)

    expect(window.onProducerLost()).toEqual([])
    expect(window.tick(2_000)).toEqual([])
    expect(window.onConfirmed(1, 2_000)).toEqual([])
  })

  it('drops a partly received message with the reason PartLost when the producer is lost', () => {
    const window = started()
    window.onMessage(part(1, 0, false), 0, false)

    expect(window.onProducerLost()).toMatchObject([{ type: 'Drop', reason: 'PartLost' }])
  })
})
