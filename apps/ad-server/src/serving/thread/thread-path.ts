import {
  type AdRequest,
  type Decision,
  type Moment,
  type ServeParts,
  ServePath,
} from '../serve-path.ts'
import { type CatalogUpdate, ServeTable, type SlotsUpdate } from '../table/serve-table.ts'
import { Control, type SharedMemory } from '../table/shared-memory.ts'
import type { AdRing } from './ad-ring.ts'

export interface ThreadParts extends Omit<ServeParts, 'table' | 'book'> {
  readonly ring: AdRing
  receive(): CatalogUpdate | SlotsUpdate
}

export class ThreadPath {
  readonly #table = new ServeTable()
  readonly #parts: ThreadParts
  readonly #memory: SharedMemory
  readonly #path: ServePath

  constructor(parts: ThreadParts) {
    this.#parts = parts
    this.#memory = parts.memory
    this.#path = new ServePath({ ...parts, table: this.#table, book: parts.ring.push })
  }

  currentTable(): ServeTable {
    const { control } = this.#memory
    while (((Atomics.load(control, Control.sent) - (control[Control.handled] as number)) | 0) > 0)
      this.handle(this.#parts.receive())
    return this.#table
  }

  handle(update: CatalogUpdate | SlotsUpdate): void {
    this.#table.apply(update)
    Atomics.add(this.#memory.control, Control.handled, 1)
  }

  isStalled(now: number): boolean {
    return now >= (this.#memory.servesUntil[0] as number)
  }

  decide(request: AdRequest, at: Moment): Decision {
    const { ring } = this.#parts
    if (this.isStalled(at.monotonicMs) || !ring.hasRoom(request.slots.length)) return STALLED
    // Mark the decision as begun before reading table updates. If the main thread sends an update concurrently, then
    // either this decision sees the update, or the main thread waits for the decision to end.
    ring.beginDecision()
    try {
      this.currentTable()
      return this.#path.decide(request, at)
    } finally {
      ring.endDecision()
    }
  }
}

const STALLED: Decision = { type: 'NoContent', reason: 'stalled' }
