import type { Sender, TracedMessage, WriteListener } from '@troupe/actor/spi'
import type { Entry } from './message-text.ts'

/** The latest writes of replicated data and their acknowledgements, as messages for a diagram. */
export class WriteLog {
  /** The recorded writes and acknowledgements, oldest first. */
  entries: Entry[] = []
  readonly #entryOf: (traced: TracedMessage) => Entry
  readonly #nodeAt: (address: string) => string

  constructor(entryOf: (traced: TracedMessage) => Entry, nodeAt: (address: string) => string) {
    this.#entryOf = entryOf
    this.#nodeAt = nodeAt
  }

  wrote(
    node: string,
    key: string,
    consistency: string,
    writer: Sender | undefined,
  ): WriteListener | undefined {
    if (SHARDING_KEY.test(key)) return undefined
    const to = `replicator/${key}`
    const add = (type: string, sender: Sender | undefined): TracedMessage => {
      const traced: TracedMessage = {
        id: '',
        node,
        to,
        sender,
        message: '',
        type,
        flow: type,
        outcome: 'Handled',
      }
      if (this.entries.push(this.#entryOf(traced)) > 2 * ENTRIES_MAX)
        this.entries = this.entries.slice(-ENTRIES_MAX)
      return traced
    }
    const write = add(consistency, writer)
    return {
      acknowledged: (address) =>
        void add('Acknowledged', { name: to, node: this.#nodeAt(address) }),
      ended(problem) {
        if (problem !== undefined) Object.assign(write, { outcome: 'Failed', problem })
      },
    }
  }
}

const SHARDING_KEY = /^shard(?:ing|-[^|]+)\|/
const ENTRIES_MAX = 2_000
