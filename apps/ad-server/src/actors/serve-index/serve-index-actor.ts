import { Behaviors, type ActorContext, type ActorRef, type Behavior } from 'troupe/actor'
import { writeMajority } from 'troupe/replicator'
import type { Catalog } from '../../admin/catalog/catalog.ts'
import type { FlatIndex } from './flat-index.ts'
import type { BucketName, IndexReplica, PlanFor, WriteOutcome } from './index-replica.ts'
import type { RemoveEffect } from './remove-retry.ts'
import { RemoveRetry } from './remove-retry.ts'
import type { VersionClock } from './serve-index.ts'
import {
  CANDIDATE_TTL_MS,
  namespaceOf,
  planAppend,
  planPut,
  bucketOf,
  siteOf,
  planRemove,
  planSweep,
  planUpdateCpm,
} from './serve-index.ts'
import type { Candidate, ServeView } from './serve-view.ts'

/** Which slots an operation means: those of one site, or all. */
export interface IndexScope {
  readonly site?: string
}

export type ServeIndexCommand =
  /** What an auction found replaces what the slot showed; nothing found changes nothing. WriteLocal. */
  | {
      readonly type: 'Put'
      readonly site: string
      readonly slot: string
      readonly candidates: readonly Candidate[]
      readonly keepCreativeIds?: ReadonlySet<string>
    }
  /** One creative more. WriteLocal. */
  | {
      readonly type: 'Append'
      readonly site: string
      readonly slot: string
      readonly candidate: Candidate
    }
  /** New prices by campaign. WriteLocal. */
  | {
      readonly type: 'UpdateCpm'
      readonly scope: IndexScope
      readonly cpmMicrosByCampaign: ReadonlyMap<string, number>
    }
  /** Removes what the catalog no longer allows. WriteMajority, with retries. */
  | {
      readonly type: 'Remove'
      readonly scope: IndexScope
      readonly replyTo?: ActorRef<RemoveReply>
    }
  /** Takes out what has expired. WriteLocal. Comes by itself every two minutes of scenario time. */
  | { readonly type: 'Sweep' }

/** `RemoveFailed`: no majority confirmed it in time. It is done here and still spreads. */
export type RemoveReply =
  | { readonly type: 'Removed'; readonly entries: number }
  | { readonly type: 'RemoveFailed'; readonly attempts: number }

export interface ServeIndexParts {
  readonly catalog: Catalog
  readonly replica: IndexReplica
  readonly flat: FlatIndex
  readonly versions: VersionClock
  /** Scenario time. */
  now(): number
  /** How often to sweep, in real milliseconds. */
  readonly sweepIntervalMs: number
  /** How long an auction's candidates live, in scenario time. Default two hours. */
  readonly candidateTtlMs?: number
}

/** The index of this node. Operations apply here at once, in the order they come; the rest of the cluster follows. */
export function serveIndexActor(parts: ServeIndexParts): Behavior<ServeIndexCommand> {
  return Behaviors.setup<Message>((context) => {
    const unfollow = parts.replica.follow()
    context.timers.startTimerWithFixedDelay('sweep', { type: 'Sweep' }, parts.sweepIntervalMs)
    const index = new ServeIndexDriver(parts, context)
    return Behaviors.receive(
      (message) => {
        index.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop' || signal.type === 'PreRestart') unfollow()
        return Behaviors.same
      },
    )
  })
}

type Message =
  | ServeIndexCommand
  | {
      readonly type: 'AttemptEnded'
      readonly operation: number
      readonly attempt: number
      readonly outcome: WriteOutcome
    }
  | { readonly type: 'PauseOver'; readonly operation: number }

/** A removal under way. What it removes is fixed when it begins: these versions, by bucket and creative. */
interface Removal {
  readonly retry: RemoveRetry
  readonly versionsSeen: ReadonlyMap<BucketName, ReadonlyMap<string, number>>
  readonly entries: number
  readonly replyTo: ActorRef<RemoveReply> | undefined
}

class ServeIndexDriver {
  readonly #parts: ServeIndexParts
  readonly #context: ActorContext<Message>
  readonly #removals = new Map<number, Removal>()
  #operations = 0

  constructor(parts: ServeIndexParts, context: ActorContext<Message>) {
    this.#parts = parts
    this.#context = context
  }

  handle(message: Message): void {
    const { replica } = this.#parts
    const now = this.#parts.now()
    switch (message.type) {
      case 'Put': {
        const { site, slot, candidates, keepCreativeIds } = message
        if (candidates.length === 0) return
        const options = { ...this.#putOptions(now), ...(keepCreativeIds && { keepCreativeIds }) }
        const buckets = replica.bucketsChangedBy(namespaceOf(site, slot), (current) =>
          planPut(current, candidates, options),
        )
        return this.#write(buckets, (current, { bucket }) =>
          planPut(current, candidates, { ...options, bucket }),
        )
      }
      case 'Append': {
        const { site, slot, candidate } = message
        const options = this.#putOptions(now)
        const buckets = [
          { namespace: namespaceOf(site, slot), bucket: bucketOf(candidate.creativeId) },
        ]
        return this.#write(buckets, (current) => planAppend(current, candidate, options))
      }
      case 'UpdateCpm': {
        const { scope, cpmMicrosByCampaign } = message
        const isMeant = (view: ServeView): boolean => cpmMicrosByCampaign.has(view.campaignId)
        const buckets = replica.bucketsWith(isMeant, this.#namespacesIn(scope))
        return this.#write(buckets, (current) => planUpdateCpm(current, cpmMicrosByCampaign))
      }
      case 'Remove':
        return this.#remove(message)
      case 'AttemptEnded':
        return this.#attemptEnded(message.operation, message.attempt, message.outcome)
      case 'PauseOver': {
        const removal = this.#removals.get(message.operation)
        if (removal !== undefined)
          this.#perform(message.operation, removal, removal.retry.pauseOver())
        return
      }
      case 'Sweep':
        return this.#write([...replica.bucketsToSweep(now)], (current) => planSweep(current, now))
      default:
        return message satisfies never
    }
  }

  #remove({ scope, replyTo }: Extract<ServeIndexCommand, { type: 'Remove' }>): void {
    const versionsSeen = this.#parts.replica.versionsOf((view, namespace) => {
      const site = siteOf(namespace)
      return !this.#parts.catalog.allows(site, namespace.slice(site.length + 1), view)
    }, this.#namespacesIn(scope))
    let entries = 0
    for (const versions of versionsSeen.values()) entries += versions.size
    if (entries === 0) {
      replyTo?.tell({ type: 'Removed', entries })
      return
    }
    const removal: Removal = { retry: new RemoveRetry(), versionsSeen, entries, replyTo }
    const operation = ++this.#operations
    this.#removals.set(operation, removal)
    this.#perform(operation, removal, removal.retry.start())
  }

  #attemptEnded(operation: number, attempt: number, outcome: WriteOutcome): void {
    const removal = this.#removals.get(operation)
    if (removal === undefined) return
    const { retry } = removal
    const effects =
      outcome === 'Written'
        ? retry.succeeded()
        : outcome === 'Unknown'
          ? retry.failed(attempt)
          : retry.modifyFailed()
    this.#perform(operation, removal, effects)
  }

  #perform(operation: number, removal: Removal, effects: readonly RemoveEffect[]): void {
    const { timers } = this.#context
    const timer = `remove-${operation}`
    for (const effect of effects) {
      switch (effect.type) {
        case 'Write':
          this.#attempt(operation, removal, effect.attempt, effect.timeoutMs)
          break
        case 'Pause':
          timers.startSingleTimer(timer, { type: 'PauseOver', operation }, effect.delayMs)
          break
        case 'CancelPause':
          timers.cancel(timer)
          break
        case 'Done':
          this.#removals.delete(operation)
          this.#report(removal, effect.outcome === 'Removed', effect.attempts)
          break
        default:
          effect satisfies never
      }
    }
  }

  #attempt(operation: number, removal: Removal, attempt: number, timeoutMs: number): void {
    const { versionsSeen } = removal
    const written = this.#parts.replica.write(
      versionsSeen.keys(),
      (current, name) => planRemove(current, versionsSeen.get(name) ?? new Map()),
      writeMajority({ timeoutMs }),
    )
    const ended = (outcome: WriteOutcome): Message => ({
      type: 'AttemptEnded',
      operation,
      attempt,
      outcome,
    })
    this.#context.pipeToSelf(written, ended, () => ended('ModifyFailed'))
  }

  #report(removal: Removal, isRemoved: boolean, attempts: number): void {
    const { entries, replyTo } = removal
    if (isRemoved) {
      replyTo?.tell({ type: 'Removed', entries })
      return
    }
    this.#context.log.error({ entries, attempts }, 'removal not confirmed by a majority')
    replyTo?.tell({ type: 'RemoveFailed', attempts })
  }

  /** Local writes are done when this returns; only a plan that throws is worth a word. */
  #write(buckets: readonly BucketName[], planFor: PlanFor): void {
    const { log } = this.#context
    void this.#parts.replica.write(buckets, planFor).then((outcome) => {
      if (outcome === 'ModifyFailed') log.error({ buckets: buckets.length }, 'index update failed')
    })
  }

  #putOptions(now: number): { now: number; ttlMs: number; version: number } {
    const ttlMs = this.#parts.candidateTtlMs ?? CANDIDATE_TTL_MS
    return { now, ttlMs, version: this.#parts.versions.next(now) }
  }

  #namespacesIn({ site }: IndexScope): Iterable<string> {
    if (site === undefined) return this.#parts.flat.namespaces()
    return this.#parts.flat.namespacesOf(site)
  }
}
