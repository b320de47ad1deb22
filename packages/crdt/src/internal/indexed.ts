import type { Digest, Digests, RecordSample } from '../crdt.ts'
import type { ChangeIndex, Tracked } from './change-index.ts'
import { compareByContent } from './content.ts'

/** The base class of CRDTs whose entries are in a `ChangeIndex`. */
export abstract class Indexed<T extends Tracked<T>> {
  constructor() {
    compareByContent(this)
  }

  protected abstract get index(): ChangeIndex<T>

  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  get changes(): number {
    return this.index.changes
  }

  /** A hash of the state, for comparing replicas. */
  get digest(): Digest {
    return this.index.digest
  }

  /** Digests by which two replicas find the entries that differ. */
  get entryDigests(): Digests {
    return this.index.digests
  }

  /** Samples entries for estimating memory use. */
  sample(): RecordSample {
    return this.index.sample(650, 100)
  }

  /** Marks entries as changed again, so that anti-entropy resends them. */
  renew(ids: readonly Digest[]): void {
    this.index.renew(ids)
  }
}
