import { BroadcastChannel } from 'node:worker_threads'
import type { Link, LinkHandlers } from '@troupe/actor'
import type { BusyPoll } from './busy-poll.ts'
import { SharedWay } from './shared-way.ts'

/** A control message between the ends of a link. Everything else is a binary frame. */
type Word =
  | { readonly type: 'Open' }
  /** The receiver has caught up, so sending can resume. */
  | { readonly type: 'Room' }
  | { readonly type: 'Close'; readonly reason: string }

/**
 * One end of a link between two threads.
 *
 * A channel has no backpressure, so both ends count the bytes sent and received in shared memory. A thread that exits
 * without closing the link is detected by timeouts, like a machine that loses power.
 */
export class ThreadLink implements Link {
  readonly remote: string
  readonly #channel: BroadcastChannel
  readonly #out: SharedWay
  readonly #in: SharedWay
  readonly #onEnd: () => void
  readonly #poll: BusyPoll | undefined
  #handlers: LinkHandlers | undefined
  #isOpen = false
  #isClosed = false

  /** `flow`: the memory that both ends share; `onEnd` runs once, when the link is closed. */
  constructor(
    id: string,
    remote: string,
    flow: SharedArrayBuffer,
    end: 'dialled' | 'accepted',
    poll: BusyPoll | undefined,
    onEnd: () => void,
  ) {
    this.remote = remote
    this.#poll = poll
    this.#onEnd = onEnd
    const [there, back] = SharedWay.bothOf(flow)
    this.#out = end === 'dialled' ? there : back
    this.#in = end === 'dialled' ? back : there
    this.#channel = new BroadcastChannel(`troupe link ${id}`)
    this.#channel.onmessage = (event) => {
      const { data } = event as { readonly data: Uint8Array | Word }
      if (data instanceof Uint8Array) this.#took(data)
      else this.#heard(data)
    }
  }

  attach(handlers: LinkHandlers): void {
    this.#handlers = handlers
  }

  /** Notifies the dialing end that the link was accepted. */
  open(): void {
    if (this.#isClosed) return
    this.#isOpen = true
    this.#say({ type: 'Open' })
  }

  send(frame: Uint8Array): void {
    if (!this.#isOpen || this.#isClosed) return
    this.#out.sent(frame.length)
    // Posting a view would copy its whole underlying buffer.
    this.#channel.postMessage(frame.length === frame.buffer.byteLength ? frame : frame.slice())
    this.#poll?.sent()
  }

  get bufferedBytes(): number {
    return this.#isClosed ? 0 : this.#out.waiting
  }

  close(_code: number, reason: string): void {
    if (this.#isClosed) return
    this.#say({ type: 'Close', reason })
    this.#ended(reason)
  }

  #say(word: Word): void {
    this.#channel.postMessage(word)
  }

  #took(frame: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#in.took(frame.length)) this.#say({ type: 'Room' })
    this.#poll?.arrived()
    this.#handlers?.onFrame(frame)
  }

  #heard(word: Word): void {
    if (this.#isClosed) return
    if (word.type === 'Close') this.#ended(word.reason)
    else if (word.type === 'Room') this.#handlers?.onDrain()
    else if (word.type === 'Open') {
      this.#isOpen = true
      this.#handlers?.onOpen()
    }
  }

  #ended(reason: string): void {
    this.#isClosed = true
    this.#channel.close()
    this.#onEnd()
    this.#handlers?.onClose(reason)
  }
}
