import { type Crdt, formatDigest } from '@troupe/crdt'
import { LayoutWriter } from '@troupe/crdt/spi'
import { checkOf, type Cursor, type Delta } from '../../edge/protocol.ts'

/**
 * Tracks how much of one CRDT a client has received. Deltas are built from the CRDT's change index, so nothing is
 * queued.
 */
export class Feed {
  readonly #isDerived: boolean
  #cursor: Cursor | undefined

  constructor(cursor: Cursor | undefined, isDerived: boolean) {
    this.#cursor = cursor
    this.#isDerived = isDerived
  }

  /** Makes the next delta start from scratch. Call when telling the client to drop its replica. */
  reset(): void {
    this.#cursor = undefined
  }

  next(value: Crdt, epoch: string): Pick<Delta, 'isReset' | 'state' | 'end'> {
    // For a value derived from other keys, omit the digest (the hash of its state). Each node numbers a derived set's
    // elements independently, so equal digests would not imply equal contents.
    const digest = this.#isDerived ? '' : formatDigest(value.digest)
    const since = this.#resumeAt(value, epoch, digest)
    writer.reset()
    const changes =
      since === value.changes ? since : value.writeChanges(writer, since ?? 0, DELTA_BYTES)
    // Append layout metadata, such as key order, after the state, where the protocol has it.
    writer.raw(writer.layout())
    // `changes` is the number of the last change written. If the newest changes were pruned, that number never reaches
    // `value.changes`, so also stop when it no longer advances.
    const isLast = changes >= value.changes || changes === (since ?? 0)
    this.#cursor = isLast
      ? { epoch, changes: value.changes, digest }
      : { epoch, changes, digest: '' }
    return {
      isReset: since === undefined,
      state: writer.finish(),
      end: isLast ? { cursor: this.#cursor, check: checkOf(value) } : undefined,
    }
  }

  #resumeAt(value: Crdt, epoch: string, digest: string): number | undefined {
    const cursor = this.#cursor
    if (cursor?.epoch === epoch && cursor.changes <= value.changes) return cursor.changes
    return digest !== '' && cursor?.digest === digest ? value.changes : undefined
  }
}

const DELTA_BYTES = 32_768
// Scratch space that all feeds share. It keeps no state between uses.
const writer = new LayoutWriter()
