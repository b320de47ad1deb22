/** Records every write of a churn simulation, and checks the nodes against them. */
import type { DistributedData } from 'troupe/replicator'
import type { Simulation } from 'troupe/testkit/simulation'
import { type Fleet, MINUTE, type Process } from './churn-fleet.ts'

export type Level = 'local' | 'majority' | 'all'

/** The effect of a write, in a form that any replica can be checked for. */
export interface Effect {
  /** Names the write in a failure, such as `put of e7 in kept/items`. */
  readonly what: string
  /** Counts how often a replica shows the effect. More than once is always wrong. */
  readonly count: (data: DistributedData) => number
  /** The time from which the effect's key may expire. */
  readonly expiresAt?: number
  /** Whether a client has begun to remove the effect, so that it may be absent. */
  isUndone?: boolean
}

export interface Write {
  readonly effect: Effect
  readonly level: Level
  readonly writer: Process
  /** Whether the writer's clock was over a minute ahead, at this write or before it. */
  readonly isFromFuture: boolean
  confirmedAt?: number
  /** When all nodes of a settled cluster first had the write. From then on, its level no longer matters. */
  settledAt?: number
  /** Whether its key has since expired on all nodes of a settled cluster. */
  hasExpired?: boolean
}

/** The default of the setting. A stored copy that a cluster has outlived by this time is not merged. */
const PRUNE_AFTER_MS = 5 * MINUTE

export class Ledger {
  readonly writes: Write[] = []
  /** Rejects at the first check that fails. */
  readonly whenViolated: Promise<never>
  readonly #world: Simulation
  readonly #fleet: Fleet
  readonly #reach: (situation: string) => void
  #reject!: (error: Error) => void
  /** When a node last warned that it had discarded stored writes from the future. */
  #discardedAt = -Infinity

  constructor(world: Simulation, fleet: Fleet, reach: (situation: string) => void) {
    this.#world = world
    this.#fleet = fleet
    this.#reach = reach
    this.whenViolated = new Promise((_, reject) => (this.#reject = reject))
  }

  /** Records a write that a client is about to make. */
  begin(effect: Effect, level: Level, writer: Process): Write {
    const isFromFuture = this.#fleet.readClock(writer) > this.#world.clock.now + MINUTE
    const write = { effect, level, writer, isFromFuture }
    this.writes.push(write)
    return write
  }

  confirm(write: Write): void {
    write.confirmedAt = this.#world.clock.now
    this.#reach(`confirmed at ${write.level}`)
    if (write.isFromFuture) this.#reach('confirmed with a fast clock')
    const { cluster } = this.#world
    cluster.world.trace.note(`${write.writer.machine.name} confirms ${describe(write)}`)
  }

  /** Records that a node has warned of discarding writes from the future. */
  discardWasLogged(): void {
    this.#discardedAt = this.#world.clock.now
    this.#reach('discard of writes from the future')
  }

  /** Checks that a process that has just become ready has what a majority had confirmed before it started. */
  checkReady(process: Process): void {
    this.#reach('ready check')
    this.#check(process, 'became ready', ({ level, confirmedAt, settledAt }) => {
      const dueAt = level === 'local' ? settledAt : confirmedAt
      return dueAt !== undefined && dueAt < process.startedAt
    })
  }

  /** Checks that every node has every confirmed write. */
  checkSettled(): void {
    const { serving } = this.#fleet
    for (const process of serving) {
      this.#reach('settled check')
      this.#check(process, 'has settled', ({ confirmedAt }) => confirmedAt !== undefined)
    }
    for (const write of this.writes) {
      const { count, expiresAt } = write.effect
      const holders = serving.filter(({ node }) => count(node!.data) === 1).length
      if (write.confirmedAt !== undefined && holders === serving.length)
        write.settledAt ??= this.#world.clock.now
      if (holders > 0 || expiresAt === undefined || write.settledAt === undefined) continue
      if (!write.hasExpired) this.#reach('expiry of a key')
      write.hasExpired = true
    }
  }

  fail(message: string): void {
    this.#reject(new Error(message))
  }

  #check(process: Process, moment: string, isDue: (write: Write) => boolean): void {
    const { now } = this.#world.clock
    const problems = this.writes.flatMap((write) => {
      const { count, isUndone, expiresAt = Infinity } = write.effect
      const times = count(process.node!.data)
      if (times > 1) return `counts ${describe(write)} ${times} times`
      if (times === 1)
        return write.hasExpired ? `has ${describe(write)} again, after its expiry` : []
      if (isUndone || now >= expiresAt || !isDue(write) || this.#isExcused(write)) return []
      return `lacks ${describe(write)}, which ${write.writer.name} confirmed at ${Math.floor(write.confirmedAt!)} ms`
    })
    if (problems.length === 0) return
    const wrong = `${problems.length} of ${this.writes.length} writes wrong`
    const head = `${process.name} ${moment} at ${Math.floor(now)} ms, with ${wrong}. It`
    this.fail([head, ...problems.slice(0, 8)].join('\n  '))
  }

  #isExcused(write: Write): boolean {
    if (this.#isDiscarded(write)) this.#reach(`excused: discarded ${write.level} write`)
    else if (this.#isStranded(write)) this.#reach('excused: local write in an unused node slot')
    else return false
    return true
  }

  /** Whether the write came from a fast clock, a cluster outlived its writer, and a node then warned of a discard. */
  #isDiscarded({ isFromFuture, writer }: Write): boolean {
    return isFromFuture && this.#discardedAt >= (writer.outlivedAt ?? Infinity)
  }

  /**
   * Whether a local write may exist only in its writer's node slot: a cluster outlived the writer, and no node has
   * started in time to merge that copy.
   */
  #isStranded({ level, writer, settledAt }: Write): boolean {
    const { outlivedAt, endedAt = Infinity } = writer
    if (level !== 'local' || settledAt !== undefined || outlivedAt === undefined) return false
    return !this.#fleet.processes.some(
      ({ startedAt, readyAt = Infinity }) =>
        startedAt >= endedAt && readyAt < outlivedAt + PRUNE_AFTER_MS,
    )
  }
}

function describe({ effect, level }: Write): string {
  return `the ${effect.what} (${level})`
}
