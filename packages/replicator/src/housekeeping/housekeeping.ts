import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import type { DurableKeys } from '../durable/durable-keys.ts'
import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { MemberView } from '../exchange/member-view.ts'
import type { HousekeepingStep, MessageOf } from '../protocol.ts'
import type { Entry, ReplicaTable } from '../replica-table.ts'
import { KeyPatterns } from '../settings.ts'
import { Agreement, type StepTaken } from './agreement.ts'
import { Pruning } from './pruning.ts'

/** How this node stands in the cluster. */
export interface Standing {
  /** It acts for all, where one has to. */
  readonly leads: boolean
  /** All members can be reached. */
  readonly isQuiet: boolean
}

type Step = Pick<MessageOf<'Step'>, 'round' | 'step' | 'names'>

/**
 * What has to be forgotten by all or by nobody, and so needs one who leads: deletions, keys that nobody
 * uses any more, and replicas that are gone.
 *
 * A name that was deleted may be used again when no old value is left anywhere, and nobody would take
 * a new one for an old one. So the leader asks who still has a value (`Ask`); then all forget the
 * deletion, take new values from others, and make none (`Retire`); then all may make new ones
 * (`Release`). A key that has to expire goes when nobody has used it (`Idle`), nor has since (`Expire`).
 */
export class Housekeeping {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #dissemination: Dissemination
  readonly #durable: DurableKeys | undefined
  readonly #expiry: Expiry
  readonly #retirement: Agreement<HousekeepingStep>
  readonly #expiration: Agreement<HousekeepingStep>
  readonly pruning: Pruning

  constructor(
    env: Environment,
    table: ReplicaTable,
    members: MemberView,
    dissemination: Dissemination,
    durable: DurableKeys | undefined,
  ) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#dissemination = dissemination
    this.#durable = durable
    const { settings } = env
    this.#expiry = new Expiry(new KeyPatterns(Object.entries(settings.expireAfterMs)))
    let rounds = 0
    this.#retirement = new Agreement(['Ask', 'Retire', 'Release'], () => ++rounds)
    this.#expiration = new Agreement(['Idle', 'Expire'], () => ++rounds)
    const { pruneAfterMs, tombstoneMs } = settings
    this.pruning = new Pruning(
      {
        takeOver: (gone) => this.#takeOver(gone),
        hasArrived: (name, upTo) =>
          members.others.every((node) => dissemination.hasArrived(nodeKey(node), name, upTo)),
        forget: (replicas) => {
          this.forgetReplicas(replicas)
          for (const to of members.others) env.post(to, { type: 'Forget', replicas })
        },
      },
      // A store may still hold what a replica wrote, and not know that it was taken over.
      { pruneAfterMs, forgetAfterMs: durable === undefined ? 0 : tombstoneMs },
    )
  }

  /** An entry of the table has changed. */
  changed(entry: Entry): void {
    const { isMember, isComplete } = this.#members
    this.#expiry.changed(entry, isComplete || !isMember)
  }

  tick(standing: Standing): void {
    const now = this.#env.now()
    this.pruning.tick(now, standing)
    this.#expiry.look(now)
    if (!standing.leads || !this.#members.isComplete) {
      this.#retirement.stop()
      this.#expiration.stop()
      return
    }
    this.#next(this.#retirement, this.#retirable(now))
    this.#next(this.#expiration, this.#expiry.idle(now))
  }

  #next(agreement: Agreement<HousekeepingStep>, names: Iterable<string>): void {
    const { others } = this.#members
    const step = agreement.next(others.map(nodeKey), firstOf(names))
    if (step === undefined) return
    this.#take(step)
    for (const to of others) this.#env.post(to, { type: 'Step', ...step })
  }

  /** The leader has taken a step: this node takes it too, and says so. */
  stepReceived(from: UniqueAddress, step: Step): void {
    this.#env.post(from, { type: 'StepTaken', ...this.#take(step) })
  }

  stepTaken(node: string, taken: StepTaken): void {
    this.#retirement.answered(node, taken)
    this.#expiration.answered(node, taken)
  }

  #take({ round, step, names }: Step): StepTaken {
    const refused = names.filter((name) => !this.#goesAlong(step, name))
    const isFirst = step === 'Ask'
    return { round, refused, leftOver: isFirst ? firstOf(this.#table.retired) : [] }
  }

  /** Does what the step says with one name, unless this node has a reason to keep it. */
  #goesAlong(step: HousekeepingStep, name: string): boolean {
    const entry = this.#table.find(name)
    if (step === 'Idle' || step === 'Expire') {
      if (entry === undefined) return true
      if (entry.isDeleted || this.#expiry.isInUse(entry, this.#env.now())) return false
      if (step === 'Expire') {
        this.#table.expire(entry)
        this.#forgetKey(name)
      }
      return true
    }
    if (entry?.isDeleted === false) return false
    if (step === 'Retire') {
      this.#table.retire(name)
      this.#forgetKey(name)
    } else if (step === 'Release') this.#table.release(name)
    return true
  }

  #forgetKey(name: string): void {
    this.#dissemination.forget(name)
    this.#durable?.forget(name)
  }

  /** Names that wait for their release, and deletions that are old enough to be forgotten. */
  *#retirable(now: number): Generator<string> {
    yield* this.#table.retired
    for (const { name, changedAt } of this.#table.deleted) {
      const isDurable = this.#durable?.isDurable(name) === true
      const ageMs = isDurable ? this.#env.settings.tombstoneMs : DELETED_MIN_MS
      if (now - changedAt >= ageMs) yield name
    }
  }

  // ---- replicas that are gone ----

  /** All of them were taken over by somebody, and everybody knows. */
  forgetReplicas(replicas: readonly string[]): void {
    for (const entry of this.#table.entries) {
      const { value } = entry
      if (value?.forget === undefined) continue
      let hasForgotten = false
      for (const replica of replicas) hasForgotten = value.forget(replica) || hasForgotten
      if (!hasForgotten) continue
      this.#table.hasForgotten(entry)
      this.#durable?.rewrite(entry.name)
    }
  }

  #takeOver(gone: string): ReadonlyMap<string, number> {
    const changes = new Map<string, number>()
    for (const entry of this.#table.entries) {
      const { name, type, value } = entry
      if (value?.prune === undefined || type === undefined) continue
      const from = entry.changes
      this.#table.update(
        { name, type },
        () => value.prune?.(gone, this.#env.self.uid),
        this.#env.now(),
      )
      if (entry.changes === from) continue
      this.#dissemination.written(entry, from)
      changes.set(name, entry.changes)
    }
    this.#env.soon()
    return changes
  }
}

function firstOf(names: Iterable<string>): readonly string[] {
  const first: string[] = []
  for (const name of names) {
    if (first.length === NAMES_MAX) break
    first.push(name)
  }
  return first
}

/** So long a deletion is remembered at least, in memory: nothing that was sent before is under way any more. */
const DELETED_MIN_MS = 30_000
/** Names in one message. */
const NAMES_MAX = 500

/**
 * Which keys nobody has used for so long that they may go.
 *
 * A read only leaves a mark, which costs nothing; `look` turns marks into times, every now and then.
 */
export class Expiry {
  readonly #afterMs: KeyPatterns<number>
  readonly #usedAt = new Map<Entry, number>()

  constructor(afterMs: KeyPatterns<number>) {
    this.#afterMs = afterMs
  }

  /** An entry has changed. `isUse`: not only because this node gets what the others had before. */
  changed(entry: Entry, isUse: boolean): void {
    if (entry.isDeleted) this.#usedAt.delete(entry)
    else if (this.#afterMs.find(entry.name) !== undefined) {
      this.#usedAt.set(entry, isUse ? entry.changedAt : (this.#usedAt.get(entry) ?? -Infinity))
    }
  }

  /** Time to note what was read since the last time. */
  look(now: number): void {
    for (const entry of this.#usedAt.keys()) {
      if (!entry.wasRead) continue
      entry.wasRead = false
      this.#usedAt.set(entry, now)
    }
  }

  /** True unless it expires some day and was not used for long enough. */
  isInUse(entry: Entry, now: number): boolean {
    const usedAt = this.#usedAt.get(entry)
    if (usedAt === undefined || entry.wasRead) return true
    return now - usedAt < (this.#afterMs.find(entry.name) ?? Infinity)
  }

  /** Names of keys that nobody here has used for long enough. */
  *idle(now: number): Generator<string> {
    for (const entry of this.#usedAt.keys()) if (!this.isInUse(entry, now)) yield entry.name
  }
}
