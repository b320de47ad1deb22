/** A node's link counters since it started, and current queue sizes. */
export interface LinkMetrics {
  /** Messages handed to a socket. */
  readonly messagesSent: number
  /** Messages received, whether delivered or not. */
  readonly messagesReceived: number
  /** Bytes of sent frames. */
  readonly bytesSent: number
  /** Bytes of received frames. */
  readonly bytesReceived: number
  /** Links refused for a failed handshake, a wrong secret or a protocol violation. */
  readonly linksRefused: number
  /** Inbound links accepted. */
  readonly linksAccepted: number
  /**
   * Messages that links could not deliver, by reason. User messages also become dead letters. The count includes the
   * messages in flight on a broken link, which may have arrived.
   */
  readonly dropped: ReadonlyMap<string, number>
  /** Messages waiting for a link to open or drain. */
  readonly queued: number
  /** Watch messages that other nodes have not acknowledged yet. */
  readonly unacknowledged: number
}

export class LinkCounters {
  messagesSent = 0
  messagesReceived = 0
  bytesSent = 0
  bytesReceived = 0
  linksRefused = 0
  linksAccepted = 0
  readonly dropped: Map<string, number> = new Map()

  drop(reason: string, messages: number): void {
    this.dropped.set(reason, (this.dropped.get(reason) ?? 0) + messages)
  }
}
