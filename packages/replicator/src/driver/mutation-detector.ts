import type { ActorSystem } from '@troupe/actor'
import { mistakeLog, RateLimitedLog } from '@troupe/actor/spi'
import type { Crdt } from '@troupe/crdt'
import { entryName, examine, type HeldValue, heldValues } from '@troupe/crdt/spi'
import type { Counters } from '../environment.ts'
import { isRuntimeKey } from '../settings.ts'
import type { Entry, ReplicaTable } from '../table/replica-table.ts'

interface StoredObject {
  readonly entry: Entry
  readonly crdt: Crdt
  readonly held: HeldValue
}

interface Suspect extends StoredObject {
  /** The mutated object. With `valueHash`, it reveals a later write, which stores a new copy and hash. */
  readonly value: unknown
  readonly valueHash: number
  readonly since: number
}

interface ChangedObject {
  /** Returns false once the object is written back, removed or reported. */
  remains(): boolean
  report(): void
}

/**
 * Finds objects that the application has mutated inside a replicated value without writing them back. "Get, change,
 * put" is correct even across an `await`, so an object is reported only after a minute.
 */
export class MutationDetector {
  readonly #system: ActorSystem
  readonly #table: ReplicaTable
  readonly #counters: Counters
  readonly #log: RateLimitedLog
  /** Mutated objects sampled in the last minute, which may still be written back. */
  readonly #mutatedObjects = new Map<HeldValue, Suspect>()
  readonly #reported = new WeakSet<object>()
  #currentScan: Iterator<StoredObject | undefined> | undefined

  constructor(system: ActorSystem, table: ReplicaTable, counters: Counters) {
    this.#system = system
    this.#table = table
    this.#counters = counters
    this.#log = new RateLimitedLog(system.log, system.platform.clock)
    table.onUntrackedChange = (entry) => this.#reportUntrackedChange(entry)
  }

  /** Reports objects still mutated after `SUSPECT_MS`, and samples the next entries. */
  tick(): void {
    const now = this.#system.platform.clock.monotonicMs()
    for (const [held, suspect] of this.#mutatedObjects) {
      if (isNotWrittenBack(suspect) && now - suspect.since < SUSPECT_MS) continue
      this.#mutatedObjects.delete(held)
      if (isNotWrittenBack(suspect)) this.#reportIfMutated(suspect)
    }
    this.#currentScan ??= this.#storedObjects()
    for (let budget = TICK_BYTES; budget > 0; budget -= STEP_BYTES) {
      const step = this.#currentScan.next()
      if (step.done === true) {
        this.#currentScan = undefined
        return
      }
      if (step.value === undefined) continue
      const { held } = step.value
      const { isChanged, bytes } = examine(held)
      budget -= bytes
      const { value, valueHash } = held
      if (isChanged && !this.#mutatedObjects.has(held) && !this.#reported.has(value as object))
        this.#mutatedObjects.set(held, { ...step.value, value, valueHash, since: now })
    }
  }

  /** Returns all mutated, unreported objects. The calling test decides when to report them. */
  findMutations(): ChangedObject[] {
    const found: ChangedObject[] = []
    for (const place of this.#storedObjects()) {
      if (place === undefined || !this.#hasNewMutation(place)) continue
      const write = { ...place, value: place.held.value, valueHash: place.held.valueHash }
      found.push({
        remains: () => isNotWrittenBack(write) && this.#hasNewMutation(place),
        report: () => this.#reportIfMutated(place),
      })
    }
    return found
  }

  /** Yields the objects in the application's keys, plus undefined per key, so that every key consumes scan budget. */
  *#storedObjects(): Generator<StoredObject | undefined> {
    // Bound the scan by the current size, so that it ends even while keys are being added.
    let keysLeft = this.#table.size
    for (const entry of this.#table.entries) {
      if (keysLeft-- === 0) return
      yield undefined
      const crdt = entry.value
      if (crdt === undefined || isRuntimeKey(entry.name)) continue
      if (entry.changes > entry.trackedUpTo) this.#reportUntrackedChange(entry)
      for (const held of heldValues(crdt)) {
        if (entry.value !== crdt) break
        yield { entry, crdt, held }
      }
    }
  }

  #reportUntrackedChange(entry: Entry): void {
    if (this.#reported.has(entry)) return
    this.#reported.add(entry)
    mistakeLog(this.#system, { log: this.#log, subject: entry.name }).warn(
      { key: entry.name, count: ++this.#counters.changedInPlace },
      'replicated value was changed outside an update, so other nodes, subscribers and the store can miss the change. Call its methods in the callback of data.update, before any await',
    )
  }

  #hasNewMutation({ entry, crdt, held }: StoredObject): boolean {
    return (
      entry.value === crdt && !this.#reported.has(held.value as object) && examine(held).isChanged
    )
  }

  #reportIfMutated(place: StoredObject): void {
    if (!this.#hasNewMutation(place)) return
    const { entry, crdt, held } = place
    this.#reported.add(held.value as object)
    const count = ++this.#counters.changedInPlace
    // Set `mayFollowFault`, because an injected fault can interrupt a handler between mutating an object and writing it
    // back.
    mistakeLog(this.#system, { log: this.#log, subject: entry.name, mayFollowFault: true }).warn(
      { key: entry.name, entry: entryName(crdt, held), count },
      'replicated value was changed in place, so other nodes do not get the change. Change a copy, and write it with put, set or add in an update',
    )
  }
}

function isNotWrittenBack({ held, value, valueHash }: Omit<Suspect, 'since'>): boolean {
  return held.value === value && held.valueHash === valueHash
}

const SUSPECT_MS = 60_000
/** How many bytes one tick may scan. Each key and entry counts as `STEP_BYTES`, plus an object's encoded size. */
const TICK_BYTES = 192_000
const STEP_BYTES = 128
