import { TracedContext } from '@troupe/actor/spi'
import { ByteReader, ByteWriter } from '@troupe/crdt/wire'

/** A message's metadata: bytes in its frame or, in a simulation, its traced sender (see `TracedFrame`). */
export type MessageContext = Uint8Array | TracedContext

/** A frame's bytes. A simulated link delivers the very object that was sent, so the field arrives too. */
export interface TracedFrame extends Uint8Array {
  /** The senders of the frame's messages, by position. Set only while messages are traced. */
  senders?: readonly TracedContext[]
}

/**
 * Packs many messages into one frame.
 *
 * Each message is preceded by the number of its target, an actor or protocol. A target's name is sent only once per
 * link. A single-use target, such as an ask's reply address, is named inline instead, to keep the table small.
 */
export class BatchWriter {
  #writer = new ByteWriter()
  #targetNumbers = new Map<string, number>()
  /** Messages in the batch so far. */
  count = 0
  /** Each message's traced sender, for `TracedFrame`. */
  senders: TracedContext[] | undefined = undefined

  get bytes(): number {
    return this.#writer.length
  }

  /** Appends a message. Pass `context` only if both ends of the link support it. */
  add(target: string, message: Uint8Array, context?: MessageContext): void {
    if (context !== undefined) this.#addContext(context)
    this.#writer.uint(this.#targetNumber(target))
    this.#writer.bytes(message)
    this.count++
  }

  addForSingleUseTarget(target: string, message: Uint8Array, context?: MessageContext): void {
    if (context !== undefined) this.#addContext(context)
    this.#writer.uint(IN_PLACE)
    this.#writer.string(target)
    this.#writer.bytes(message)
    this.count++
  }

  #targetNumber(target: string): number {
    const known = this.#targetNumbers.get(target)
    if (known !== undefined) return known
    const writer = this.#writer
    if (this.#targetNumbers.size >= TARGETS_MAX) {
      this.#targetNumbers.clear()
      writer.uint(FORGET_TARGETS)
    }
    const number = this.#targetNumbers.size + FIRST_NUMBER
    this.#targetNumbers.set(target, number)
    writer.uint(TARGET)
    writer.string(target)
    return number
  }

  #addContext(context: MessageContext): void {
    if (context instanceof TracedContext) return void ((this.senders ??= [])[this.count] = context)
    this.#writer.uint(CONTEXT)
    this.#writer.bytes(context)
  }

  /** Appends record definitions that the peer needs to decode later messages. See `PayloadCodec`. */
  addRecordDefinitions(definitions: Uint8Array): void {
    this.#writer.uint(RECORDS)
    this.#writer.bytes(definitions)
  }

  /** Returns the frame and empties the batch. */
  takeFrame(): Uint8Array {
    const frame = this.#writer.finish()
    this.#writer.reset()
    this.count = 0
    this.senders = undefined
    return frame
  }

  /** Frees an oversized buffer if the batch is empty, for links that rarely send large frames. */
  shrinkIfEmpty(): void {
    if (this.bytes === 0 && this.#writer.capacity > BYTES_AT_REST) this.#writer = new ByteWriter()
  }
}

/**
 * Handles one message for a target. The message is passed as offsets into `frame`, because creating a view would cost
 * more than decoding it.
 */
export type Deliver = (
  frame: Uint8Array,
  start: number,
  end: number,
  context: MessageContext | undefined,
) => void

export class BatchReader {
  readonly #resolveTarget: (target: string) => Deliver
  readonly #addRecordDefinitions: (definitions: Uint8Array) => void
  #targets: Deliver[] = []
  /** The number of messages received. */
  count = 0

  /** `resolve` is called once per target and link. `learn` receives shared record definitions. */
  constructor(resolve: (target: string) => Deliver, learn: (definitions: Uint8Array) => void) {
    this.#resolveTarget = resolve
    this.#addRecordDefinitions = learn
  }

  /** Delivers every message of a frame. Throws if the framing is malformed; each target validates its own payloads. */
  read(received: Uint8Array, senders?: readonly TracedContext[]): void {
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
          this.#targets.push(this.#resolveTarget(reader.string(TARGET_BYTES_MAX)))
          break
        case FORGET_TARGETS:
          this.#targets = []
          break
        case RECORDS:
          this.#addRecordDefinitions(reader.view())
          break
        case CONTEXT:
          context = reader.view(CONTEXT_BYTES_MAX)
          break
        case IN_PLACE:
          this.count++
          deliverNext(this.#resolveTarget(reader.string(TARGET_BYTES_MAX)), frame, reader, context)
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

/** The largest buffer that `shrinkIfEmpty` keeps. Otherwise every link would retain room for a full membership view. */
const BYTES_AT_REST = 4_096
const TARGET = 0
const FORGET_TARGETS = 1
const RECORDS = 2
const IN_PLACE = 3
/** Tags the next message's context. Sent only if both ends have the feature `MessageContext`. */
const CONTEXT = 4
/** The first target number. Lower numbers are control tags, mostly reserved for later versions. */
const FIRST_NUMBER = 16
export const CONTEXT_BYTES_MAX = 2_048
const TARGET_BYTES_MAX = 8_192
const TARGETS_MAX = 65_536
