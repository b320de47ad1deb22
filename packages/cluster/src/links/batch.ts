import { Traced } from '@troupe/actor/spi'
import { ByteReader, ByteWriter } from '@troupe/crdt/wire'

/** What travels with a message: bytes in its frame or, in a simulation, its sender beside the frame. */
export type MessageContext = Uint8Array | Traced

/** The senders of the messages in a frame, by position. A simulated link delivers the very object that was sent. */
export const sendersBeside: WeakMap<Uint8Array, readonly Traced[]> = new WeakMap()

/**
 * Many messages in one frame.
 *
 * A frame is a list of envelopes: a number for the target, then the bytes of the message. Targets
 * (an actor of the receiver, a protocol) are named in full once per link; afterwards their number is
 * enough. A target that is used only once, the address of an ask, is named in place instead: numbering
 * it would make the table grow for ever.
 */
export class BatchWriter {
  #writer = new ByteWriter()
  #targets = new Map<string, number>()
  /** Messages in the batch so far. */
  count = 0
  /** For `sendersBeside`. */
  senders: Traced[] | undefined = undefined

  get bytes(): number {
    return this.#writer.length
  }

  /** `context` is what travels beside the message; only for links whose ends both know of it. */
  add(target: string, message: Uint8Array, context?: MessageContext): void {
    if (context !== undefined) this.#addContext(context)
    this.#writer.uint(this.#numberOf(target))
    this.#writer.bytes(message)
    this.count++
  }

  addOnce(target: string, message: Uint8Array, context?: MessageContext): void {
    if (context !== undefined) this.#addContext(context)
    this.#writer.uint(IN_PLACE)
    this.#writer.string(target)
    this.#writer.bytes(message)
    this.count++
  }

  #numberOf(target: string): number {
    const known = this.#targets.get(target)
    if (known !== undefined) return known
    const writer = this.#writer
    if (this.#targets.size >= TARGETS_MAX) {
      this.#targets.clear()
      writer.uint(FORGET_TARGETS)
    }
    const number = this.#targets.size + FIRST_NUMBER
    this.#targets.set(target, number)
    writer.uint(TARGET)
    writer.string(target)
    return number
  }

  #addContext(context: MessageContext): void {
    if (context instanceof Traced) return void ((this.senders ??= [])[this.count] = context)
    this.#writer.uint(CONTEXT)
    this.#writer.bytes(context)
  }

  /** What the other end has to know before it reads the messages that follow: see PayloadCodec. */
  addRecords(news: Uint8Array): void {
    this.#writer.uint(RECORDS)
    this.#writer.bytes(news)
  }

  /** The frame; the batch is empty afterwards. */
  take(): Uint8Array {
    const frame = this.#writer.finish()
    this.#writer.reset()
    this.count = 0
    this.senders = undefined
    return frame
  }

  /** Gives back what a large frame has taken, unless the next one is begun: for links that rarely have any. */
  rest(): void {
    if (this.bytes === 0 && this.#writer.capacity > BYTES_AT_REST) this.#writer = new ByteWriter()
  }
}

/**
 * What is done with each message for one target. The message is what stands in `frame` from `start`
 * to `end`: a view of each message would cost more than decoding it. `context`: what travelled beside it.
 */
export type Deliver = (
  frame: Uint8Array,
  start: number,
  end: number,
  context: MessageContext | undefined,
) => void

export class BatchReader {
  readonly #resolve: (target: string) => Deliver
  readonly #learn: (news: Uint8Array) => void
  #targets: Deliver[] = []
  /** Messages that have come so far. */
  count = 0

  /** `resolve` is asked once per target and link; `learn` gets the records that messages share. */
  constructor(resolve: (target: string) => Deliver, learn: (news: Uint8Array) => void) {
    this.#resolve = resolve
    this.#learn = learn
  }

  /**
   * Delivers every message of a frame. Throws when the frame itself makes no sense; what is in a
   * message is the business of its target.
   */
  read(received: Uint8Array, senders?: readonly Traced[]): void {
    // Frames come as Buffers, whose views are four times as expensive.
    const frame = new Uint8Array(received.buffer, received.byteOffset, received.length)
    const reader = new ByteReader(frame)
    let context: MessageContext | undefined
    const first = this.count
    while (reader.remaining > 0) {
      if (senders !== undefined) context ??= senders[this.count - first]
      const number = reader.uint()
      switch (number) {
        case TARGET:
          if (this.#targets.length >= TARGETS_MAX) throw new Error('too many targets on one link')
          this.#targets.push(this.#resolve(reader.string(TARGET_BYTES_MAX)))
          break
        case FORGET_TARGETS:
          this.#targets = []
          break
        case RECORDS:
          this.#learn(reader.view())
          break
        case CONTEXT:
          context = reader.view(CONTEXT_BYTES_MAX)
          break
        case IN_PLACE:
          this.count++
          deliverNext(this.#resolve(reader.string(TARGET_BYTES_MAX)), frame, reader, context)
          context = undefined
          break
        default: {
          const deliver = this.#targets[number - FIRST_NUMBER]
          if (deliver === undefined) throw new Error(`no target has the number ${number}`)
          this.count++
          deliverNext(deliver, frame, reader, context)
          context = undefined
        }
      }
    }
  }
}

function deliverNext(
  deliver: Deliver,
  frame: Uint8Array,
  reader: ByteReader,
  context: MessageContext | undefined,
): void {
  const length = reader.skip()
  const end = reader.position
  deliver(frame, end - length, end, context)
}

/** Of a thousand links that have carried the whole view of the cluster once, each would keep room for another. */
const BYTES_AT_REST = 4_096
const TARGET = 0
const FORGET_TARGETS = 1
const RECORDS = 2
const IN_PLACE = 3
/** For the message that follows; sent only when both ends have the feature `MessageContext`. */
const CONTEXT = 4
/** Numbers below belong to what is not a message to a target; most of them are free for later versions. */
const FIRST_NUMBER = 16
export const CONTEXT_BYTES_MAX = 2_048
const TARGET_BYTES_MAX = 8_192
const TARGETS_MAX = 65_536
