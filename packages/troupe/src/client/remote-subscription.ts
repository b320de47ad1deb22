import type { Identity } from './identities.ts'
import type { LiveEvent, SubscribeRequest, Subscription } from './live-client.ts'
import { FOLLOW_WINDOW } from './live-protocol.ts'

/** The client's end of a subscription. It buffers a watch's latest result, or a followed stream's unread events. */
export class RemoteSubscription implements Subscription {
  readonly request: SubscribeRequest
  /** Empty while the subscription's token is being fetched. */
  identities: readonly Identity[] = []
  isSent = false
  readonly mayShow: () => boolean
  readonly #confirm: () => void
  #onClose: (() => void) | undefined
  #events: (LiveEvent | Error)[] = []
  #taken = 0
  #wake: (() => void) | undefined

  constructor(
    request: SubscribeRequest,
    mayShow: () => boolean,
    confirm: () => void,
    onClose: () => void,
  ) {
    this.mayShow = mayShow
    this.request = request
    this.#confirm = confirm
    this.#onClose = onClose
  }

  /** Queues an event. An error is delivered after the events that are already waiting. */
  push(event: LiveEvent | Error): void {
    if (!(event instanceof Error) && event.type === 'Value') this.#events = []
    this.#events.push(event)
    this.#wake?.()
  }

  async next(): Promise<LiveEvent | undefined> {
    while (this.#onClose !== undefined) {
      const event = this.#events.shift()
      if (event instanceof Error) throw event
      if (event?.type === 'Entries' && ++this.#taken % (FOLLOW_WINDOW / 2) === 0) this.#confirm()
      if (event !== undefined) return event
      await new Promise<void>((resolve) => (this.#wake = resolve))
    }
    return undefined
  }

  close(): void {
    const onClose = this.#onClose
    this.#onClose = undefined
    onClose?.()
    this.#wake?.()
  }
}
