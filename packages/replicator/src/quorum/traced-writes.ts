import type { WriteListener } from '@troupe/actor/spi'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { SentMessage } from '../exchange/peer.ts'

interface Watched {
  readonly name: string
  readonly from: number
  readonly upTo: number
  /** The nodes that have not acknowledged the write. */
  readonly waiting: Set<string>
  readonly listener: WriteListener
}

/** Reports each peer's acknowledgement of a write to the call timeline of `troupe dev`, even for `writeLocal`. */
export class TracedWrites {
  readonly #dissemination: Dissemination
  /** The unacknowledged writes, oldest first. */
  readonly #writes = new Set<Watched>()

  constructor(dissemination: Dissemination) {
    this.#dissemination = dissemination
  }

  add(write: Watched): void {
    if (write.waiting.size > 0) this.#writes.add(write)
    if (this.#writes.size > WRITES_MAX)
      this.#writes.delete(this.#writes.values().next().value as Watched)
    for (const node of write.waiting)
      if (this.#dissemination.hasAcknowledged(node, write.name, write.upTo))
        this.#reportAck(write, node)
  }

  /** Reports the writes that this acknowledgement covers. */
  ackReceived(node: string, sent: SentMessage): void {
    for (const write of this.#writes) {
      const { name, from, upTo } = write
      if ((sent.name ?? name) !== name || !write.waiting.has(node)) continue
      const isIncluded = sent.name === name && sent.from <= from && sent.upTo >= upTo
      if (isIncluded || this.#dissemination.hasAcknowledged(node, name, upTo))
        this.#reportAck(write, node)
    }
  }

  #reportAck(write: Watched, node: string): void {
    write.waiting.delete(node)
    if (write.waiting.size === 0) this.#writes.delete(write)
    write.listener.acknowledged(node.slice(0, node.lastIndexOf('#')))
  }
}

/** Bounds the tracked writes while a node is unreachable. The oldest are dropped. */
const WRITES_MAX = 500
