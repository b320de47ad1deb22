/** The stored entities on which a start tries `migrate`. */
import type { Encoded } from '@troupe/persistence'
import { decodeRecordAndState } from '../record/record.ts'
import type { StoredState } from './upgrade-state.ts'

/** One of a type's first entities. */
export interface Sampled {
  /** Undefined if the store cannot tell. */
  readonly version: number | undefined
  /** Undefined if the record is damaged or large. */
  readonly stored?: StoredState | undefined
  /** Runs code for this entity under the crash guard. */
  readonly guarded?: (<T>(code: () => T) => T) | undefined
}

/** What the trial of one type needs. */
export interface Sample extends Pick<Sampled, 'guarded'> {
  readonly entities: readonly Sampled[]
  /** What this `migrate` did to the node that last tried it on made-up states, if that node has ended. */
  readonly blame?: string | undefined
}

/** How many of a type's entities a start reads. */
export const SAMPLE_MAX = 200
/** A larger record is not tried. */
export const SAMPLE_BYTES: number = 64 * 1_024

export function sampled(id: string, { bytes, version }: Encoded): Sampled {
  try {
    const { record, value } = decodeRecordAndState(bytes.subarray(0, SAMPLE_BYTES), id)
    return { version, stored: { state: value, version, absent: record.absent } }
  } catch {
    return { version }
  }
}

/** Returns whether `sample` shows the version of each entity of its type. */
export function isWhole(sample: readonly Sampled[]): boolean {
  return sample.length < SAMPLE_MAX && sample.every(({ version }) => version !== undefined)
}
