import { compareText } from '../node-address.ts'

/** One observer's report on the nodes that it monitors. Only unreachable ones are listed. */
export interface Observations {
  /** Rises with every change; the higher one wins a merge. */
  readonly version: number
  /** Keys of the nodes that the observer cannot reach, including terminated ones. */
  readonly unreachable: ReadonlySet<string>
  /** Incarnations that have certainly ended: they never become reachable again. Default: none. */
  readonly terminated?: ReadonlySet<string>
}

export type ReachabilityStatus = 'Reachable' | 'Unreachable' | 'Terminated'

/**
 * An immutable table of which nodes cannot reach which, by node key. Each observer writes only its own row, so rows
 * merge by version without conflict. A node is unreachable if any observer reports it so.
 */
export class Reachability {
  // A getter, because the compiled form of a static field that instantiates its own class fails on load.
  static get none(): Reachability {
    return NONE
  }
  readonly #rows: ReadonlyMap<string, Observations>
  #isAllReachable: boolean | undefined
  #unreachable: ReadonlySet<string> | undefined

  constructor(rows: ReadonlyMap<string, Observations>) {
    this.#rows = rows
  }

  get rows(): ReadonlyMap<string, Observations> {
    return this.#rows
  }

  get isAllReachable(): boolean {
    return (this.#isAllReachable ??= [...this.#rows.values()].every(
      ({ unreachable }) => unreachable.size === 0,
    ))
  }

  /**
   * Records whether `observer` can reach `subject`. Returns `this` if that is unchanged or the subject has terminated.
   */
  withObservation(observer: string, subject: string, isReachable: boolean): Reachability {
    return this.#withStatus(observer, subject, isReachable ? 'Reachable' : 'Unreachable')
  }

  /** Records that `subject` has certainly stopped. */
  withTerminated(observer: string, subject: string): Reachability {
    return this.#withStatus(observer, subject, 'Terminated')
  }

  #withStatus(observer: string, subject: string, status: ReachabilityStatus): Reachability {
    const row = this.#rows.get(observer) ?? { version: 0, unreachable: NO_KEYS }
    const before = statusIn(row, subject)
    if (before === status || before === 'Terminated') return this
    const unreachable = new Set(row.unreachable)
    if (status === 'Reachable') unreachable.delete(subject)
    else unreachable.add(subject)
    const ended = row.terminated ?? NO_KEYS
    const rows = new Map(this.#rows)
    rows.set(observer, {
      version: row.version + 1,
      unreachable,
      terminated: status === 'Terminated' ? new Set(ended).add(subject) : ended,
    })
    return new Reachability(rows)
  }

  reportsUnreachable(observer: string, subject: string): boolean {
    return this.#rows.get(observer)?.unreachable.has(subject) === true
  }

  /** Returns the worst status that any observer reports for `subject`. */
  statusOf(subject: string): ReachabilityStatus {
    let worst: ReachabilityStatus = 'Reachable'
    for (const row of this.#rows.values()) {
      const status = statusIn(row, subject)
      if (status === 'Terminated') return status
      if (status === 'Unreachable') worst = status
    }
    return worst
  }

  /** Returns the nodes reported unreachable by any observer outside `ignored`. */
  unreachable(ignored: ReadonlySet<string> = NO_KEYS): ReadonlySet<string> {
    if (ignored.size === 0) return (this.#unreachable ??= this.#unreachableIgnoring(NO_KEYS))
    return this.#unreachableIgnoring(ignored)
  }

  #unreachableIgnoring(ignored: ReadonlySet<string>): ReadonlySet<string> {
    const all = new Set<string>()
    for (const [observer, row] of this.#rows) {
      if (ignored.has(observer)) continue
      for (const subject of row.unreachable) all.add(subject)
    }
    return all
  }

  /** Keeps each observer's row with the higher version. Returns `this` if nothing changes. */
  merge(that: Reachability): Reachability {
    let rows: Map<string, Observations> | undefined
    for (const [observer, theirs] of that.#rows) {
      const mine = this.#rows.get(observer)
      if (mine === theirs || (mine !== undefined && mine.version >= theirs.version)) continue
      rows ??= new Map(this.#rows)
      rows.set(observer, theirs)
    }
    return rows === undefined ? this : new Reachability(rows)
  }

  /** Removes the reports by and about non-members. */
  retain(isMember: (key: string) => boolean): Reachability {
    const rows = new Map<string, Observations>()
    let isSame = true
    for (const [observer, row] of this.#rows) {
      const kept = isMember(observer) ? pruneRow(row, isMember) : undefined
      isSame &&= kept === row
      if (kept !== undefined) rows.set(observer, kept)
    }
    return isSame ? this : new Reachability(rows)
  }

  equals(that: Reachability): boolean {
    return this === that || this.toString() === that.toString()
  }

  toString(): string {
    return [...this.#rows]
      .sort(([a], [b]) => compareText(a, b))
      .map(([observer, row]) => {
        const subjects = [...row.unreachable].sort(compareText)
        const marked = subjects.map((key) => (row.terminated?.has(key) === true ? `${key}!` : key))
        return `${observer}@${row.version}:${marked.join()}`
      })
      .join(' ')
  }
}

function statusIn(row: Observations, subject: string): ReachabilityStatus {
  if (!row.unreachable.has(subject)) return 'Reachable'
  return row.terminated?.has(subject) === true ? 'Terminated' : 'Unreachable'
}

function pruneRow(row: Observations, isMember: (key: string) => boolean): Observations {
  let stays = true
  for (const key of row.unreachable) stays &&= isMember(key)
  if (stays) return row
  return {
    version: row.version,
    unreachable: new Set([...row.unreachable].filter(isMember)),
    terminated: new Set([...(row.terminated ?? NO_KEYS)].filter(isMember)),
  }
}

const NO_KEYS: ReadonlySet<string> = new Set()

const NONE = new Reachability(new Map())
