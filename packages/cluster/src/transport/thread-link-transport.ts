import { BroadcastChannel } from 'node:worker_threads'
import type { Link, LinkHandlers } from '@troupe/actor'
import type { BusyPoll } from './busy-poll.ts'
import { SharedWay } from './shared-way.ts'

/** Besides frames, which are bytes, the ends of a link say only these. */
type Word =
  | { readonly type: 'Open' }
  /** There is room again. */
  | { readonly type: 'Room' }
  | { readonly type: 'Close'; readonly reason: string }

/**
 * One end of a link between two threads.
 *
 * A message port takes whatever it is given, so the ends count in shared memory how many bytes were sent
 * and taken: that is the back-pressure a socket would have. A thread that ends without a word is noticed
 * as a machine is that was switched off.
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

  /** Tells the end that has dialled that it was accepted. */
  open(): void {
    if (this.#isClosed) return
    this.#isOpen = true
    this.#say({ type: 'Open' })
  }

  send(frame: Uint8Array): void {
    if (!this.#isOpen || this.#isClosed) return
    this.#out.sent(frame.length)
    // With a view the whole buffer under it would be copied.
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
