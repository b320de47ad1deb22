import type { ActorRef } from '../refs/actor-ref.ts'
import { ConsumerWindow, type ConsumerEffect } from './consumer-window.ts'
import { type Sequenced, toSequenced } from './messages.ts'
import {
  type Payload,
  type ProducerEffect,
  ProducerWindow,
  type Restored,
} from './producer-window.ts'
import {
  type ConsumerControllerSettings,
  consumerControllerSettings,
  producerControllerSettings,
} from './settings.ts'

/** A seeded random generator (mulberry32, Tommy Ettinger 2017). */
export class Chance {
  #state: number
  constructor(seed: number) {
    this.#state = seed * 2_654_435_761
  }
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0
    let t = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state)
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32
  }
  below(bound: number): number {
    return Math.floor(this.next() * bound)
  }
  isTrue(probability: number): boolean {
    return this.next() < probability
  }
}

export interface TownOptions {
  readonly seed: number
  readonly loss?: number
  readonly doubling?: number
  /** The maximum network delay. Random delays reorder messages. */
  readonly delayMaxMs?: number
  readonly consumer?: Partial<ConsumerControllerSettings>
  /** Returns the chunk count of message `n`. */
  readonly partsOf?: (n: number) => number
  /** How long the consumer takes for one message. */
  readonly workMs?: (chance: Chance) => number
}

/** A numbered test message. */
export interface Parcel {
  readonly n: number
}

type Message = Sequenced<Parcel>
type Event = { readonly at: number; readonly order: number; readonly happen: () => void }

/**
 * Runs the real producer and consumer windows in virtual time, over a simulated network that loses,
 * duplicates and reorders messages.
 */
export class LossyTown {
  readonly chance: Chance
  /** The numbers of the messages that were delivered, and those that were confirmed, in order. */
  readonly delivered: number[] = []
  readonly confirmed: number[] = []
  /** False after any `Confirmed` effect without `isEach`. */
  isEachConfirmed = true
  readonly dropped: { readonly n: number; readonly reason: string }[] = []
  /** The peak number of messages buffered at the consumer. */
  heldMax = 0
  sent = 0
  now = 0
  isLossy = true
  producer: ProducerWindow<Parcel>
  consumer: ConsumerWindow<Parcel>
  readonly #options: TownOptions
  readonly #events: Event[] = []
  #orders = 0
  #incarnation = 1
  #life = 1
  #produced = 0
  #total = 0
  #pause = 0
  #ticker = 0

  constructor(options: TownOptions) {
    this.#options = options
    this.chance = new Chance(options.seed)
    this.producer = new ProducerWindow(producerControllerSettings())
    this.consumer = this.#newConsumer()
  }

  #newConsumer(): ConsumerWindow<Parcel> {
    return new ConsumerWindow(consumerControllerSettings(this.#options.consumer))
  }

  /** Starts and connects the producer and consumer. */
  connect(): void {
    this.#produce(this.producer.onProducerStarted())
    this.#consume(this.consumer.onConsumerStarted())
    this.#produce(this.producer.onConsumerRegistered())
  }

  /** Sets the total number of messages to produce. */
  produce(total: number, pauseMs = 0): void {
    this.#total = total
    this.#pause = pauseMs
  }

  /** Replaces the consumer's window with an empty one. */
  restartConsumer(): void {
    this.#life++
    this.#ticker++
    this.consumer = this.#newConsumer()
    this.#consume(this.consumer.onConsumerStarted())
    this.#produce(this.producer.onConsumerRegistered())
  }

  /** Repeats the consumer's registration, as after a timeout. */
  registerAgain(): void {
    this.#produce(this.producer.onConsumerRegistered())
  }

  /** Restarts the producer from a durable queue's state. */
  restartProducer(restored: Restored<Parcel>): void {
    this.#incarnation++
    this.producer = new ProducerWindow(producerControllerSettings(), false, restored)
    this.#produce(this.producer.onProducerStarted())
    this.#produce(this.producer.onConsumerRegistered())
  }

  /** Runs events until `isOver`. Returns false if none is left by `untilMs`. */
  run(isOver: () => boolean, untilMs: number): boolean {
    while (!isOver()) {
      const next = this.#events[0]
      if (next === undefined || next.at > untilMs) return false
      this.#events.shift()
      this.now = next.at
      next.happen()
    }
    return true
  }

  #at(delayMs: number, happen: () => void): void {
    const event = { at: this.now + delayMs, order: ++this.#orders, happen }
    let i = this.#events.length
    while (i > 0 && (this.#events[i - 1] as Event).at > event.at) i--
    this.#events.splice(i, 0, event)
  }

  #travel(arrive: () => void): void {
    const { loss = 0, doubling = 0, delayMaxMs = 0 } = this.#options
    const delay = (): number => 1 + (this.isLossy ? this.chance.below(delayMaxMs + 1) : 0)
    this.sent++
    if (this.isLossy && this.chance.isTrue(loss)) return
    this.#at(delay(), arrive)
    if (this.isLossy && this.chance.isTrue(doubling)) this.#at(delay(), arrive)
  }

  #produce(effects: readonly ProducerEffect<Parcel>[]): void {
    const life = this.#incarnation
    const isAlive = (): boolean => life === this.#incarnation
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send': {
          const message = this.#message(effect)
          this.#travel(() => {
            this.#consume(this.consumer.onMessage(message, this.now, false))
            this.heldMax = Math.max(this.heldMax, this.consumer.size)
          })
          break
        }
        case 'RequestNext':
          this.#at(this.#pause, () => {
            if (!isAlive() || this.#produced >= this.#total) return
            const n = ++this.#produced
            this.#produce(this.producer.accept(partsOf(n, this.#options.partsOf?.(n) ?? 1), false))
          })
          break
        case 'Confirmed':
          for (let n = effect.fromSeqNr; n <= effect.toSeqNr; n++) this.confirmed.push(n)
          this.isEachConfirmed &&= effect.isEach
          break
        case 'ResendFirstIn':
          this.#at(effect.delayMs, () => isAlive() && this.#produce(this.producer.resendFirst()))
          break
        case 'Store':
          throw new Error(`unexpected ${effect.type}`)
        default:
          effect satisfies never
      }
    }
  }

  #message(effect: ProducerEffect<Parcel> & { readonly type: 'Send' }): Message {
    return toSequenced(effect, {
      producerId: 'p',
      incarnation: `i${this.#incarnation}`,
      producer: NOBODY,
    })
  }

  #consume(effects: readonly ConsumerEffect<Parcel>[]): void {
    const life = this.#life
    const isAlive = (): boolean => life === this.#life
    for (const effect of effects) {
      switch (effect.type) {
        case 'Deliver': {
          const last = effect.parts.at(-1) as Message
          this.delivered.push(numberIn(effect.parts))
          const workMs = this.#options.workMs?.(this.chance) ?? 0
          this.#at(workMs, () => {
            if (isAlive()) this.#consume(this.consumer.onConfirmed(last.seqNr, this.now))
          })
          break
        }
        case 'Request': {
          const incarnation = effect.incarnation
          this.#travel(() => {
            if (incarnation === `i${this.#incarnation}`) {
              this.#produce(this.producer.onRequest(effect))
            }
          })
          break
        }
        case 'Register':
          this.#travel(() => this.#produce(this.producer.onConsumerRegistered()))
          break
        case 'TickIn': {
          const ticker = ++this.#ticker
          this.#at(effect.delayMs, () => {
            if (ticker === this.#ticker) this.#consume(this.consumer.tick(this.now))
          })
          break
        }
        case 'Drop':
          this.dropped.push({ n: numberIn(effect.parts), reason: effect.reason })
          break
        case 'Follow':
          break
        default:
          effect satisfies never
      }
    }
  }
}

export function partsOf(n: number, count: number): Payload<Parcel>[] {
  if (count === 1) return [{ type: 'Whole', message: { n } }]
  return Array.from({ length: count }, (_, index) => ({
    type: 'Chunk',
    index,
    isLast: index === count - 1,
    bytes: Uint8Array.of(n >> 8, n & 0xff, index),
  }))
}

/** Returns the number of the message made of `parts`, or -1 if they mismatch. */
function numberIn(parts: readonly Message[]): number {
  const [first] = parts
  if (first?.type === 'SequencedMessage') return parts.length === 1 ? first.message.n : -1
  const numbers = parts.map((part, i) =>
    part.type === 'SequencedChunk' && part.index === i && part.bytes[2] === i
      ? (part.bytes[0] ?? 0) * 256 + (part.bytes[1] ?? 0)
      : -1,
  )
  return numbers.every((n) => n === numbers[0]) ? (numbers[0] ?? -1) : -1
}

const NOBODY = {} as ActorRef<unknown>
