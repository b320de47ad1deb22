/** Records every write of a churn simulation, and checks the nodes against them. */
import { Cluster } from 'troupe/cluster'
import { DistributedData } from 'troupe/replicator'
import type { Simulation } from 'troupe/testkit/simulation'
import { descendsFrom, heirsOf, PRUNE_AFTER_MS } from './churn-custody.ts'
import { type Fleet, MINUTE, type Process, SECOND } from './churn-fleet.ts'

export type Level = 'local' | 'majority' | 'all'

/** The effect of a write, in a form that any replica can be checked for. */
export interface Effect {
  readonly key: { readonly name: string }
  /** Whether a replica also shows the effect if it has never had what the write removes. */
  readonly isRemoval?: boolean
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
  readonly begunAt: number
  /** Whether the writer's clock was over a minute ahead, at this write or before it. */
  readonly isFromFuture: boolean
  /** Whether the writer knew of its eviction, or was stopping without a store. It hands over no such write. */
  readonly isAfterLeave: boolean
  /** The index of the writer's view at the time of the write. */
  readonly firstView: number
  /** For a removal, the processes that had what it removes. */
  readonly affected: readonly Process[] | undefined
  confirmedAt?: number
  /** When all nodes of a settled cluster first had the write. From then on, its level no longer matters. */
  settledAt?: number
  /** The nodes of that cluster. */
  settledOn?: readonly Process[]
  /** Whether its key has since expired on all nodes of a settled cluster. */
  hasExpired?: boolean
  /** Whether a settled cluster has lacked this write in memory, and was excused. */
  hasEnded?: boolean
}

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
    const firstView = writer.views.length - 1
    const affected = effect.isRemoval
      ? this.#fleet.serving.filter((each) => !has(each, effect))
      : undefined
    this.#fleet.noteStoreFaults()
    const { system, stoppingAt = Infinity, lostStoreAt = -Infinity } = writer
    const isAfterLeave = Cluster.get(system!).isShutDown || lostStoreAt >= stoppingAt
    const write = {
      effect,
      level,
      writer,
      begunAt: this.#world.clock.now,
      isFromFuture,
      isAfterLeave,
      firstView,
      affected,
    }
    this.writes.push(write)
    return write
  }

  confirm(write: Write): void {
    write.confirmedAt = this.#world.clock.now
    this.#reach(`confirmed at ${write.level}`)
    if (write.isFromFuture) this.#reach('confirmed with a fast clock')
    const { cluster } = this.#world
    cluster.world.trace.note(`${write.writer.machine.name} confirms ${describe(write)}`)
    if (write.level !== 'local') this.#checkQuorum(write)
  }

  /**
   * Checks that enough members have the write, in a view that the writer has had since it wrote. A member that the
   * writer did not know yet does not count, because it replies to no read until it has the data of all the others.
   */
  #checkQuorum(write: Write): void {
    const { effect, level, writer, firstView } = write
    if (effect.isUndone) return
    const isReached = (voters: readonly Process[]): boolean => {
      let missing = level === 'all' ? voters.length : Math.floor(voters.length / 2) + 1
      // A read makes a starting node restore the key early, so ask the ready nodes first.
      for (const voter of voters.toSorted((a, b) => (a.readyAt ?? 1e15) - (b.readyAt ?? 1e15)))
        if (has(voter, effect) && --missing === 0) return true
      return false
    }
    const views = writer.views.slice(firstView)
    this.#reach('quorum check')
    if (views.some(isReached)) return
    const members = views[0]!.map((each) => `${each.name}${has(each, effect) ? '' : ' (lacks it)'}`)
    const at = Math.floor(write.confirmedAt!)
    this.fail(
      `${writer.name} confirmed ${describe(write)} at ${at} ms, among ${members.join(', ')}`,
    )
  }

  /** Records that a node has warned of discarding writes from the future. */
  discardWasLogged(): void {
    this.#discardedAt = this.#world.clock.now
    this.#reach('discard of writes from the future')
  }

  /** Checks that a process that has just become ready has what a majority had confirmed before it started. */
  checkReady(process: Process): void {
    this.#reach('ready check')
    this.#check(process, 'became ready', (write) => {
      // A write in memory may be on its way from an evicted node.
      if (isInMemory(write.effect)) return descendsFrom(process, write.settledOn ?? [])
      const dueAt = write.level === 'local' ? write.settledAt : write.confirmedAt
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
      if (write.confirmedAt !== undefined && holders === serving.length) this.#settle(write)
      write.hasEnded = holders === 0 && write.confirmedAt !== undefined && isInMemory(write.effect)
      if (holders > 0 && holders < serving.length && !write.isFromFuture)
        this.fail(`only ${holders} of ${serving.length} settled nodes have ${describe(write)}`)
      if (holders > 0 || expiresAt === undefined || write.settledAt === undefined) continue
      if (!write.hasExpired) this.#reach('expiry of a key')
      write.hasExpired = true
    }
  }

  #settle(write: Write): void {
    if (write.settledAt !== undefined) return
    write.settledAt = this.#world.clock.now
    write.settledOn = this.#fleet.serving
    const { writer, confirmedAt, effect } = write
    if (!isInMemory(write.effect) || confirmedAt! < (writer.outlivedAt ?? Infinity)) return
    this.#reach(`kept ${effect.isRemoval ? 'removal' : 'addition'} in memory of an evicted node`)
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
      if (
        isUndone ||
        write.hasEnded ||
        now >= expiresAt ||
        !isDue(write) ||
        this.#isExcused(write, process)
      )
        return []
      return `lacks ${describe(write)}, which ${write.writer.name} confirmed at ${Math.floor(write.confirmedAt!)} ms`
    })
    if (problems.length === 0) return
    const wrong = `${problems.length} of ${this.writes.length} writes wrong`
    const head = `${process.name} ${moment} at ${Math.floor(now)} ms, with ${wrong}. It`
    this.fail([head, ...problems.slice(0, 8)].join('\n  '))
  }

  #isExcused(write: Write, process: Process): boolean {
    if (this.#isDiscarded(write)) this.#reach(`excused: discarded ${write.level} write`)
    else if (this.#wasNotHandedOver(write)) return false
    else if (this.#hasEndedInMemory(write, process))
      this.#reach(`excused: ${write.level} write in memory that no node could pass on`)
    else if (this.#isStranded(write)) this.#reach('excused: local write in an unused node slot')
    else return false
    return true
  }

  /** Whether a process has ended with the write, and a member that must have got it from there has not. */
  #wasNotHandedOver({
    effect,
    affected,
    isFromFuture,
    isAfterLeave,
    writer,
    begunAt,
  }: Write): boolean {
    if (isFromFuture || isAfterLeave) return false
    const { now } = this.#world.clock
    // A node hands over nothing that it receives after it has learned of its eviction.
    const hadItInTime = (each: Process): boolean =>
      each === writer || (each.stoppingAt ?? 0) > begunAt + SECOND
    const holders = (affected ?? this.#fleet.processes).filter(
      (each) => each.readyAt !== undefined && hadItInTime(each) && has(each, effect),
    )
    return holders.some((holder) =>
      heirsOf(holder, this.#fleet, now).some((heir) => !has(heir, effect)),
    )
  }

  /** Whether a write in memory came from a fast clock, or `process` has no data of a cluster in which all had it. */
  #hasEndedInMemory(write: Write, process: Process): boolean {
    return (
      isInMemory(write.effect) &&
      (write.isFromFuture || !descendsFrom(process, write.settledOn ?? []))
    )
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

/** Whether a process shows an effect, or did at its end. */
function has({ system }: Process, effect: Effect): boolean {
  return effect.count(DistributedData.get(system!)) > 0
}

function isInMemory({ key }: Effect): boolean {
  return key.name.startsWith('memory/')
}

function describe({ effect, level }: Write): string {
  return `the ${effect.what} (${level})`
}
