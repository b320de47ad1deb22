import { type Crdt, formatDigest } from '@troupe/crdt'
import { LayoutWriter } from '@troupe/crdt/wire'
import { checkOf, type Cursor, type Delta } from '../../edge/protocol.ts'

/** One client's position in one value. Deltas come from the value's change index, so nothing is queued. */
export class Feed {
  readonly #isDerived: boolean
  #cursor: Cursor | undefined

  constructor(cursor: Cursor | undefined, isDerived: boolean) {
    this.#cursor = cursor
    this.#isDerived = isDerived
  }

  /** The client was told to drop its copy. */
  reset(): void {
    this.#cursor = undefined
  }

  next(value: Crdt, epoch: string): Pick<Delta, 'isReset' | 'state' | 'end'> {
    // Each node numbers the elements of a derived set by itself, so equal digests prove nothing.
    const digest = this.#isDerived ? '' : formatDigest(value.digest)
    const since = this.#resumeAt(value, epoch, digest)
    writer.reset()
    const changes =
      since === value.changes ? since : value.writeChanges(writer, since ?? 0, DELTA_BYTES)
    // The layout follows the state. A client that does not know it ignores those bytes.
    writer.raw(writer.layout())
    // The change index ends early when its last entries were forgotten.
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
// Scratch space, not state.
const writer = new LayoutWriter()
