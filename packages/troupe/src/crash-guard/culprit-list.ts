import { createHash } from 'node:crypto'
import type { Records } from '../store/coordination/records.ts'
import {
  type Culprit,
  decodeCulprits,
  encodeCulprits,
  withCulprit,
  withoutCulprit,
} from './culprits.ts'

/** The incidents in which application code blocked or crashed a node, shared through one record in the store. */
export class CulpritList {
  readonly #records: Pick<Records, 'read' | 'swap'>

  constructor(records: Pick<Records, 'read' | 'swap'>) {
    this.#records = records
  }

  async read(): Promise<readonly Culprit[]> {
    return decodeCulprits((await this.#records.read(RECORD))?.value)
  }

  add(culprit: Culprit): Promise<void> {
    return this.#change((culprits) => withCulprit(culprits, culprit))
  }

  withdraw(incident: Pick<Culprit, 'key' | 'at'>): Promise<void> {
    return this.#change((culprits) => withoutCulprit(culprits, incident))
  }

  async #change(change: (culprits: readonly Culprit[]) => readonly Culprit[]): Promise<void> {
    for (let attempt = 0; attempt < SWAPS_MAX; attempt++) {
      const { version = 0, value = encodeCulprits([]) } = (await this.#records.read(RECORD)) ?? {}
      const next = encodeCulprits(change(decodeCulprits(value)))
      if (next === value || (await this.#records.swap(RECORD, version, next))) return
    }
    throw new Error('other nodes kept changing the list of culprits')
  }
}

/** Hashes an execution's label, so that entity and call ids stay out of the stored list. */
export function keyOf(label: string): string {
  return createHash('sha256').update(label, 'utf16le').digest('hex').slice(0, 32)
}

/** Lets concurrent callers share one `read`. Each caller gets the result of a read that started after its call. */
export function sharedReads<T>(read: () => Promise<T>): () => Promise<T> {
  let previous: Promise<unknown> = Promise.resolve()
  let waiting: Promise<T> | undefined
  const begin = (): Promise<T> => {
    waiting = undefined
    return read()
  }
  return () => (previous = waiting ??= previous.then(begin, begin))
}

const RECORD = 'culprits'
const SWAPS_MAX = 20
