import { BroadcastChannel } from 'node:worker_threads'
import type { Link, LinkHandlers } from '@troupe/actor'
import type { BusyPoll } from './busy-poll.ts'
import { FlowControl } from './flow-control.ts'

/** A control message between the ends of a link. Everything else is a binary frame. */
type ControlMessage =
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
  readonly #outboundFlow: FlowControl
  readonly #inboundFlow: FlowControl
  readonly #onEnd: () => void
  readonly #busyPoll: BusyPoll | undefined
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
    this.#busyPoll = poll
    this.#onEnd = onEnd
    const [there, back] = FlowControl.forBothDirections(flow)
    this.#outboundFlow = end === 'dialled' ? there : back
    this.#inboundFlow = end === 'dialled' ? back : there
    this.#channel = new BroadcastChannel(`troupe link ${id}`)
    this.#channel.onmessage = (event) => {
      const { data } = event as { readonly data: Uint8Array | ControlMessage }
      if (data instanceof Uint8Array) this.#onFrame(data)
      else this.#onControl(data)
    }
  }

  attach(handlers: LinkHandlers): void {
    this.#handlers = handlers
  }

  /** Notifies the dialing end that the link was accepted. */
  open(): void {
    if (this.#isClosed) return
    this.#isOpen = true
    this.#sendControl({ type: 'Open' })
  }

  send(frame: Uint8Array): void {
    if (!this.#isOpen || this.#isClosed) return
    this.#outboundFlow.onSent(frame.length)
    // Posting a view would copy its whole underlying buffer.
    this.#channel.postMessage(frame.length === frame.buffer.byteLength ? frame : frame.slice())
    this.#busyPoll?.onFrameSent()
  }

  get bufferedBytes(): number {
    return this.#isClosed ? 0 : this.#outboundFlow.bufferedBytes
  }

  close(_code: number, reason: string): void {
    if (this.#isClosed) return
    this.#sendControl({ type: 'Close', reason })
    this.#markClosed(reason)
  }

  #sendControl(message: ControlMessage): void {
    this.#channel.postMessage(message)
  }

  #onFrame(frame: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#inboundFlow.onReceived(frame.length)) this.#sendControl({ type: 'Room' })
    this.#busyPoll?.onFrameReceived()
    this.#handlers?.onFrame(frame)
  }

  #onControl(message: ControlMessage): void {
    if (this.#isClosed) return
    if (message.type === 'Close') this.#markClosed(message.reason)
    else if (message.type === 'Room') this.#handlers?.onDrain()
    else if (message.type === 'Open') {
      this.#isOpen = true
      this.#handlers?.onOpen()
    }
  }

  #markClosed(reason: string): void {
    this.#isClosed = true
    this.#channel.close()
    this.#onEnd()
    this.#handlers?.onClose(reason)
  }
}
