import { printable } from '../terminal.ts'

/** Why a call of a dependency was not delayed. */
export type BlindSpot = 'Query' | 'Nested' | 'Transaction' | 'Handed' | 'Lock' | 'Chance'

/** Tracks the dependency calls that `exploreApp`'s random runs did not delay. */
export class BlindSpots {
  /** The first undelayed call for each dependency and reason. */
  readonly #calls = new Map<string, Map<BlindSpot, string>>()
  readonly #delayed = new Set<string>()
  /** The methods whose delay stalled a database, and which are therefore not delayed again. */
  readonly blocking: Set<string> = new Set()
  /**
   * Whether the `delaySockets` option has intercepted a non-HTTP request. Database calls are then assumed to be delayed
   * at the socket, so no warning is needed.
   */
  hasDriverSockets = false

  /** Whether any dependency call so far may have begun a database transaction. */
  get mayLock(): boolean {
    return [...this.#calls.values()].some((calls) => calls.size > (calls.has('Chance') ? 1 : 0))
  }

  missed(path: string, kind: BlindSpot): void {
    const calls = this.#calls.get(depOf(path)) ?? new Map<BlindSpot, string>()
    if (!calls.has(kind)) this.#calls.set(depOf(path), calls.set(kind, path))
  }

  delayed(path: string): void {
    this.#delayed.add(depOf(path))
  }

  warn(app: string): void {
    if (this.hasDriverSockets) return
    for (const [dep, calls] of this.#calls) {
      if (this.#delayed.has(dep)) calls.delete('Chance')
      const reasons = [...calls].map(([kind, path]) => `\`${path}\` ${REASONS[kind]}`).join('. ')
      const text = `exploreApp(${app}): the random runs can miss a race on the dependency ${dep}. ${reasons}. See docs/testing/exploring.md#what-is-delayed`
      if (calls.size > 0) process.emitWarning(printable(text), { code: 'TROUPE_NOT_DELAYED' })
    }
  }
}

export function depOf(path: string): string {
  return path.replace(/[.(].*/s, '')
}

const REASONS: Record<BlindSpot, string> = {
  Query: 'returned a query builder or a custom promise, which no run delayed; pass deepDeps: true',
  Nested: 'is used by another dependency, and no run delayed those calls; pass deepDeps: true',
  Transaction:
    'began a transaction or took a connection, and the statements inside one are never delayed; make sure that a row lock or a constraint protects each check there',
  Handed:
    'returned a database or passed an object to a callback, and calls of those are never delayed; make the database a dependency, or protect each check there with a row lock or a constraint',
  Lock: 'was no longer delayed after a database stopped replying, probably because of a row lock; move the call out of the transaction',
  Chance: 'returned a promise that no run happened to delay; raise randomRuns',
}
