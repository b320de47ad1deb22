import { describe, expect, it } from 'vitest'
import { type Parcel, partsOf } from './lossy-town.test-support.ts'
import { type Demand, type ProducerEffect, ProducerWindow } from './producer-window.ts'
import { producerControllerSettings } from './settings.ts'

const settings = producerControllerSettings()

/** What is sent: numbers, the first of a session in brackets. */
function sent(effects: readonly ProducerEffect<Parcel>[]): (number | string)[] {
  return effects.flatMap((effect): (number | string)[] => {
    if (effect.type !== 'Send') return []
    return effect.isFirst ? [`[${effect.entry.seqNr}]`] : [effect.entry.seqNr]
  })
}

function demand(session: number, confirmedSeqNr: number, more: Partial<Demand> = {}): Demand {
  return {
    session,
    confirmedSeqNr,
    requestUpToSeqNr: confirmedSeqNr + 10,
    resendFromSeqNr: 0,
    onlyFlowControl: false,
    ...more,
  }
}

function connected(isDurable = false): ProducerWindow<Parcel> {
  const window = new ProducerWindow<Parcel>(settings, isDurable)
  window.onProducerStarted()
  window.onConsumerRegistered()
  return window
}

describe('ProducerWindow', () => {
  it('requests the first message only after the producer has started and a consumer has registered, in either order', () => {
    const [a, b] = [new ProducerWindow<Parcel>(settings), new ProducerWindow<Parcel>(settings)]

    expect([a.onProducerStarted(), b.onConsumerRegistered()]).toEqual([[], []])
    expect([a.onConsumerRegistered(), b.onProducerStarted()]).toEqual([
      [{ type: 'RequestNext' }],
      [{ type: 'RequestNext' }],
    ])
  })

  it('sends and requests no messages between the loss of its consumer and the next registration, despite remaining demand', () => {
    const window = connected()
    window.accept(partsOf(1, 1), false)
    window.onRequest(demand(1, 0))

    window.onConsumerLost()

    expect(window.accept(partsOf(2, 1), false)).toEqual([])
    expect(sent(window.onConsumerRegistered())).toEqual(['[1]'])
  })

  it('ignores a request from a consumer that is already lost', () => {
    const window = connected()
    window.accept(partsOf(1, 1), false)
    window.onConsumerLost()

    expect(window.onRequest(demand(1, 1))).toEqual([])
    expect(window.unconfirmed.length).toBe(1)
  })

  it('does not send or resend the first message of a new session until it is stored durably', () => {
    const window = connected(true)
    const [store] = window.accept(partsOf(1, 1), false)
    const stored = store?.type === 'Store' ? store.entries : []
    expect(sent(window.onStored(stored))).toEqual(['[1]'])
    window.onRequest(demand(1, 1))
    window.accept(partsOf(2, 1), false)

    expect(window.onConsumerRegistered()).toEqual([])
    // The time of the first session's first message is over only now.
    expect(window.resendFirst()).toEqual([])
  })

  it('can resend the first message to a new consumer, even if the previous consumer used onlyFlowControl', () => {
    const window = connected()
    window.accept(partsOf(1, 1), false)
    window.onRequest(demand(1, 0, { onlyFlowControl: true }))
    window.accept(partsOf(2, 1), false)
    expect(window.unconfirmed).toEqual([])

    window.onConsumerRegistered()
    expect(sent(window.accept(partsOf(3, 1), false))).toEqual(['[3]'])

    expect(sent(window.resendFirst())).toEqual(['[3]'])
  })

  it('asks the producer for more messages, instead of resending, when an onlyFlowControl consumer has lost its whole window', () => {
    const window = connected()
    window.accept(partsOf(1, 1), false)
    const flow = { onlyFlowControl: true, requestUpToSeqNr: 3 }
    window.onRequest(demand(1, 0, flow))
    window.accept(partsOf(2, 1), false)
    expect(window.accept(partsOf(3, 1), false).map(({ type }) => type)).toEqual(['Send'])

    const effects = window.onRequest(demand(1, 1, { ...flow, resendFromSeqNr: 2 }))

    expect(effects.map(({ type }) => type)).toContain('RequestNext')
    expect(sent(effects)).toEqual([])
  })

  it('runs only one resend timer for the first message, even after repeated registrations', () => {
    const window = connected()
    const timers = [
      window.accept(partsOf(1, 1), false),
      window.onConsumerRegistered(),
      window.onConsumerRegistered(),
    ]
      .flat()
      .filter(({ type }) => type === 'ResendFirstIn')

    expect(timers.length).toBe(1)
    expect(window.resendFirst().at(-1)).toEqual({ type: 'ResendFirstIn', delayMs: 1_000 })
  })

  it('resumes with the sequence numbers and unconfirmed messages of a durable queue', () => {
    const entries = [4, 5].map((n) => ({
      seqNr: n,
      ack: false,
      payload: { type: 'Whole', message: { n } } as const,
    }))
    const window = new ProducerWindow<Parcel>(settings, true, {
      currentSeqNr: 5,
      unconfirmed: entries,
    })

    expect([window.confirmedSeqNr, window.currentSeqNr]).toEqual([3, 5])
    expect(sent(window.onConsumerRegistered())).toEqual(['[4]'])
    expect(sent(window.onRequest(demand(1, 3)))).toEqual([5])
  })
})
