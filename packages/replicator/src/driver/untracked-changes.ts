import type { ActorSystem } from '@troupe/actor'
import { mistakeLog, RateLimitedLog } from '@troupe/actor/spi'
import type { Counters } from '../environment.ts'
import { isRuntimeKey } from '../settings.ts'
import type { Entry, ReplicaTable } from '../table/replica-table.ts'

/**
 * Warns, once for each key, if the application has called a writing method of a value outside an update. It can do that
 * after a cast, or in an async callback.
 */
export class UntrackedChanges {
  readonly #system: ActorSystem
  readonly #table: ReplicaTable
  readonly #counters: Counters
  readonly #log: RateLimitedLog
  readonly #reported = new WeakSet<Entry>()
  #scan: Iterator<Entry> | undefined

  constructor(system: ActorSystem, table: ReplicaTable, counters: Counters) {
    this.#system = system
    this.#table = table
    this.#counters = counters
    this.#log = new RateLimitedLog(system.log, system.platform.clock)
    table.onUntrackedChange = (entry) => this.#report(entry)
  }

  /** Checks the next keys. This finds a change to a key that is not written again. */
  tick(): void {
    this.#scan ??= Iterator.from(this.#table.entries).take(this.#table.size)
    for (let count = 0; count < KEYS_PER_TICK; count++) {
      const step = this.#scan.next()
      if (step.done === true) {
        this.#scan = undefined
        return
      }
      this.#check(step.value)
    }
  }

  checkAll(): void {
    for (const entry of this.#table.entries) this.#check(entry)
  }

  #check(entry: Entry): void {
    if (!entry.isDeleted && entry.changes > entry.trackedUpTo && !isRuntimeKey(entry.name))
      this.#report(entry)
  }

  #report(entry: Entry): void {
    if (this.#reported.has(entry)) return
    this.#reported.add(entry)
    mistakeLog(this.#system, { log: this.#log, subject: entry.name }).warn(
      { key: entry.name, count: ++this.#counters.changedInPlace },
      'replicated value was changed outside an update, so other nodes, subscribers and the store can miss the change. Call its methods in the callback of data.update, before any await',
    )
  }
}

const KEYS_PER_TICK = 1_500
