import type { Digest, Digests, RecordSample } from '../crdt.ts'
import type { ChangeIndex, Tracked } from './change-index.ts'
import { compareByContent } from './content.ts'

/** What every value with many entries says of its index of changes. */
export abstract class Indexed<T extends Tracked<T>> {
  constructor() {
    compareByContent(this)
  }

  protected abstract get index(): ChangeIndex<T>

  /** The number of the latest change; 0 at first. */
  get changes(): number {
    return this.index.changes
  }

  /** Equal for equal content. */
  get digest(): Digest {
    return this.index.digest
  }

  /** Digests by which two replicas find the entries that differ. */
  get entryDigests(): Digests {
    return this.index.digests
  }

  /** See `Crdt.sample`. */
  sample(): RecordSample {
    return this.index.sample(650, 100)
  }

  /** Marks entries as changed again, so that anti-entropy resends them. */
  renew(ids: readonly Digest[]): void {
    this.index.renew(ids)
  }
}
