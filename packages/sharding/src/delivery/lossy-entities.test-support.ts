import { Xoshiro128 } from '@troupe/actor/spi'
import { Inbox, type InboxEffect, type Numbered } from './inbox.ts'
import { type Letter, Outbox, type OutboxEffect, type OutboxSettings } from './outbox.ts'
import { defaultShardingProducerSettings } from './settings.ts'

export interface WorldOptions {
  readonly seed: number
  readonly loss?: number
  readonly doubling?: number
  /** The maximum random delay added to a message. It reorders messages unless `isOrderly` is set. */
  readonly delayMaxMs?: number
  /** The maximum time that an entity takes per message. */
  readonly workMs?: number
  /** The probability that an entity stops at a message. Half of the stops are crashes, unless `isOrderly` is set. */
  readonly ends?: number
  /** The probability that a consumer fails on a message and resumes. */
  readonly fails?: number
  /** Makes links reliable and ordered, and all stops graceful, as in passivation. */
  readonly isOrderly?: boolean
  readonly settings?: Partial<OutboxSettings>
}

interface Packet extends Numbered {
  readonly letter: Letter<number>
}
type Event = { readonly at: number; readonly order: number; readonly happen: () => void }

/**
 * Simulates a producer's real `Outbox` and its entities' `Inbox`es in virtual time, over a network that can lose,
 * duplicate and reorder messages. Entities can stop or crash at random.
 */
export class LossyEntities {
  now = 0
  /**
   * The deliveries by entity. `done` has the messages that consumers confirmed; `confirmed`, those that the producer
   * knows to be confirmed.
   */
  readonly delivered = new Map<string, number[]>()
  readonly done = new Set<number>()
  readonly confirmed: number[] = []
  lives = 0
  sent = 0
  outbox: Outbox<number>
  readonly #options: WorldOptions
  readonly #random: Xoshiro128
  readonly #settings: OutboxSettings
  readonly #inboxes = new Map<string, Inbox<Packet>>()
  readonly #events: Event[] = []
  /** When the last message of each direction arrives. */
  readonly #arrivals = { there: 0, back: 0 }
  #orders = 0
  #incarnation = 1

  constructor(options: WorldOptions) {
    this.#options = options
    this.#random = new Xoshiro128(new Uint32Array([options.seed * 77, 2, 3, options.seed]), noBytes)
    this.#settings = { ...defaultShardingProducerSettings, ...options.settings }
    this.outbox = new Outbox(this.#settings)
    this.#every(500, () => this.#perform(this.outbox.tick(this.now)))
  }

  post(entityId: string, message: number): void {
    this.#perform(this.outbox.accept({ entityId, message }, this.now).effects)
  }

  /** Restarts the producer with its unconfirmed messages, as if from a durable queue. */
  restartSender(currentSeqNr: number): void {
    const { unconfirmed } = this.outbox
    this.#incarnation++
    this.outbox = new Outbox(this.#settings)
    this.#perform(this.outbox.restore({ currentSeqNr, unconfirmed }, this.now))
  }

  /** Runs events until `isOver` holds. Returns false if the virtual time reaches `untilMs` first. */
  run(isOver: () => boolean, untilMs: number): boolean {
    while (!isOver()) {
      const next = this.#events[0]
      if (next === undefined || next.at > untilMs) {
        this.now = untilMs
        return false
      }
      this.#events.shift()
      this.now = next.at
      next.happen()
    }
    return true
  }

  #every(ms: number, happen: () => void): void {
    this.#at(ms, () => {
      happen()
      this.#every(ms, happen)
    })
  }

  #at(delayMs: number, happen: () => void): void {
    const event = { at: this.now + delayMs, order: ++this.#orders, happen }
    let i = this.#events.length
    while (i > 0 && (this.#events[i - 1] as Event).at > event.at) i--
    this.#events.splice(i, 0, event)
  }

  #isTrue(probability = 0): boolean {
    return this.#random.next() < probability
  }

  #travel(direction: 'there' | 'back', arrive: () => void): void {
    const { loss, doubling, delayMaxMs = 0, isOrderly = false } = this.#options
    this.sent++
    if (isOrderly) {
      const at = this.now + 1 + this.#random.below(delayMaxMs + 1)
      this.#arrivals[direction] = Math.max(at, this.#arrivals[direction])
      this.#at(this.#arrivals[direction] - this.now, arrive)
      return
    }
    if (this.#isTrue(loss)) return
    this.#at(1 + this.#random.below(delayMaxMs + 1), arrive)
    if (this.#isTrue(doubling)) this.#at(1 + this.#random.below(delayMaxMs + 1), arrive)
  }

  #perform(effects: readonly OutboxEffect<number>[]): void {
    const incarnation = this.#incarnation
    for (const effect of effects) {
      if (effect.type === 'Confirmed') {
        for (const { message } of effect.letters) this.confirmed.push(message)
      } else if (effect.type === 'Send') {
        const { letter, previousSeqNr } = effect
        const packet = { letter, seqNr: letter.seqNr, previousSeqNr }
        this.#travel('there', () =>
          this.#arrive(letter.entityId, incarnation, (inbox) => inbox.onMessage(packet)),
        )
      } else if (effect.type === 'Remind') {
        const { entityId, seqNr } = effect
        this.#travel('there', () =>
          this.#arrive(entityId, incarnation, (inbox) => inbox.onReminder(seqNr)),
        )
      }
    }
  }

  #arrive(
    entityId: string,
    incarnation: number,
    receive: (inbox: Inbox<Packet>) => readonly InboxEffect<Packet>[],
  ): void {
    const key = `${entityId} ${incarnation}`
    let inbox = this.#inboxes.get(key)
    if (inbox === undefined) {
      this.lives++
      this.#inboxes.set(key, (inbox = new Inbox()))
    }
    this.#consume(key, inbox, receive(inbox))
  }

  #consume(key: string, inbox: Inbox<Packet>, effects: readonly InboxEffect<Packet>[]): void {
    const [entityId = '', incarnation = ''] = key.split(' ')
    for (const effect of effects) {
      if (effect.type === 'Receipt') {
        this.#travel('back', () => {
          if (Number(incarnation) !== this.#incarnation) return
          this.#perform(this.outbox.onAcknowledgement({ ...effect, entityId }, this.now))
        })
      } else this.#work(key, inbox, effect.message)
    }
  }

  #work(key: string, inbox: Inbox<Packet>, { letter }: Packet): void {
    const { workMs = 0, ends, fails, isOrderly = false } = this.#options
    const { entityId, message, seqNr } = letter
    this.delivered.set(entityId, [...(this.delivered.get(entityId) ?? []), message])
    if (this.#isTrue(fails)) {
      inbox.discardUnconfirmed()
      return
    }
    const isOver = this.#isTrue(ends)
    this.#at(this.#random.below(workMs + 1), () => {
      if (this.#inboxes.get(key) !== inbox) return
      const isCrash = isOver && !isOrderly && this.#isTrue(0.5)
      const effects = isCrash ? [] : inbox.onConfirmed(seqNr)
      if (effects.length > 0) this.done.add(message)
      this.#consume(key, inbox, effects)
      if (isOver) {
        this.#inboxes.delete(key)
        if (!isCrash) this.#consume(key, inbox, inbox.onEntityStopped())
      } else this.#consume(key, inbox, inbox.deliverNext())
    })
  }
}

function noBytes(): never {
  throw new Error('nobody needs ids here')
}
