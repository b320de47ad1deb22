/** What all links of a node have counted since it started, and what waits. */
export interface LinkMetrics {
  /** Messages handed to a socket. */
  readonly messagesSent: number
  /** Messages that came out of frames, whether they were delivered or not. */
  readonly messagesReceived: number
  /** Bytes of the frames that were sent. */
  readonly bytesSent: number
  /** Bytes of the frames that came. */
  readonly bytesReceived: number
  /** Links that were turned away: strangers, peers without the secret, peers that broke the protocol. */
  readonly linksRefused: number
  /** Links of other nodes that were taken. */
  readonly linksAccepted: number
  /** Messages that links could not deliver, by reason. Those of users are dead letters as well. */
  readonly dropped: ReadonlyMap<string, number>
  /** Messages that wait at the moment for a link to open or to take more. */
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
