import { actor, depsOf } from 'troupe'
import { type ActorContext, type ActorRef, Behaviors } from 'troupe/actor'
import type { Catalog } from '../../catalog/catalog.ts'
import type { ScenarioClock } from '../../scenario-clock.ts'
import type { IndexReplica, Plan } from './index-replica.ts'
import { REMOVE_ATTEMPTS, withMajority } from '../../shared/majority.ts'
import {
  bucketOf,
  CANDIDATE_TTL_MS,
  namespaceOf,
  placeOf,
  planAppend,
  planPut,
  planRemove,
  planSweep,
  planUpdateCpm,
  type PutOptions,
} from './serve-index.ts'
import type { Candidate, ServeView } from '../../shared/serve-view.ts'

export type ServeIndexCommand =
  /**
   * Replaces a slot's candidates with an auction's result. An empty result changes nothing. Does not wait for other
   * nodes.
   */
  | {
      readonly type: 'Put'
      readonly site: string
      readonly slot: string
      readonly candidates: readonly Candidate[]
      readonly keepCreativeIds?: ReadonlySet<string>
    }
  /** Adds one candidate to a slot. Does not wait for other nodes. */
  | {
      readonly type: 'Append'
      readonly site: string
      readonly slot: string
      readonly candidate: Candidate
    }
  /** Sets new prices on the given campaigns' entries. Does not wait for other nodes. */
  | {
      readonly type: 'UpdateCpm'
      readonly scope: IndexScope
      readonly cpmMicrosByCampaign: ReadonlyMap<string, number>
    }
  /** Removes the entries that the catalog disallows. Writes to a majority, with retries. */
  | {
      readonly type: 'Remove'
      readonly scope: IndexScope
      readonly replyTo?: ActorRef<RemoveReply>
    }
  /** Removes expired entries from up to `BATCH_SLOTS` slots, every two minutes. Does not wait for other nodes. */
  | { readonly type: 'Sweep' }

export interface IndexScope {
  readonly site?: string
}

/**
 * The reply to `Remove`. After `RemoveFailed`, the removals made so far still replicate, and each site's next auction
 * removes the remaining entries.
 */
export type RemoveReply =
  | { readonly type: 'Removed'; readonly entries: number }
  | { readonly type: 'RemoveFailed'; readonly attempts: number }

type Message =
  | ServeIndexCommand
  | { readonly type: 'BatchRemoved' | 'BatchFailed'; readonly removal: Removal }

interface Removal {
  readonly namespaces: readonly string[]
  readonly entries: number
  readonly replyTo: ActorRef<RemoveReply> | undefined
}

export interface ServeIndexParts {
  readonly catalog: Catalog
  readonly replica: IndexReplica
  readonly clock: ScenarioClock
}

/** The per-node actor that writes the ad index. Writes apply locally at once, and then replicate. */
export const ServeIndex = actor<ServeIndexCommand>('serve-index', ({ system }) =>
  Behaviors.setup<Message>((context) => {
    context.timers.startTimerWithFixedDelay('sweep', { type: 'Sweep' }, SWEEP_MS)
    const index = new IndexWriter(depsOf<{ ads: ServeIndexParts }>(system).ads, context)
    return Behaviors.receive((message) => {
      index.handle(message)
      return Behaviors.same
    })
  }),
)

class IndexWriter {
  readonly #parts: ServeIndexParts
  readonly #context: ActorContext<Message>
  #hasWarned = false

  constructor(parts: ServeIndexParts, context: ActorContext<Message>) {
    this.#parts = parts
    this.#context = context
  }

  handle(message: Message): void {
    const { flat } = this.#parts.replica
    switch (message.type) {
      case 'Put': {
        this.#warnIfLarge(flat.size)
        const { site, slot, candidates, keepCreativeIds } = message
        const { now, ttlMs, version } = this.#putOptions()
        const buckets = candidates.map(({ creativeId }) => bucketOf(creativeId))
        return this.#write(namespaceOf(site, slot), (current, bucket) =>
          planPut(current, candidates, { now, ttlMs, version, keepCreativeIds, bucket, buckets }),
        )
      }
      case 'Append': {
        const { site, slot, candidate } = message
        const options = this.#putOptions()
        const plan: Plan = (current) => planAppend(current, candidate, options)
        return this.#write(namespaceOf(site, slot), plan, [bucketOf(candidate.creativeId)])
      }
      case 'UpdateCpm': {
        const { scope, cpmMicrosByCampaign: prices } = message
        for (const namespace of this.#slotsWith((view) => prices.has(view.campaignId), scope))
          this.#write(namespace, (current) => planUpdateCpm(current, prices))
        return
      }
      case 'Sweep': {
        const now = this.#now()
        for (const namespace of this.#slotsWith((view) => view.expiresAtMs <= now).slice(
          0,
          BATCH_SLOTS,
        ))
          this.#write(namespace, (current) => planSweep(current, now))
        return
      }
      case 'Remove': {
        const { scope, replyTo } = message
        return this.#removeBatch({ namespaces: flat.namespaces(scope.site), entries: 0, replyTo })
      }
      case 'BatchRemoved':
        return this.#removeBatch(message.removal)
      case 'BatchFailed': {
        const [{ entries, replyTo }, attempts] = [message.removal, REMOVE_ATTEMPTS]
        this.#context.log.error({ entries, attempts }, 'removal not confirmed by a majority')
        return replyTo?.tell({ type: 'RemoveFailed', attempts })
      }
      default:
        return message satisfies never
    }
  }

  #write(namespace: string, plan: Plan, buckets?: readonly number[]): void {
    const { replica } = this.#parts
    const { log } = this.#context
    buckets ??= replica.bucketsChangedBy(namespace, plan)
    const writes = buckets.map((bucket) => replica.write(namespace, bucket, plan))
    if (writes.length === 0) return
    void Promise.all(writes).then((results) => {
      if (results.includes(false)) log.error({ buckets: writes.length }, 'index update failed')
    })
  }

  /**
   * Removes the ads that the catalog disallows from the next batch of ad slots. One ad can be in thousands of slots,
   * and handling them all at once would delay requests and heartbeats.
   */
  #removeBatch({ namespaces, entries, replyTo }: Removal): void {
    const { catalog, replica } = this.#parts
    const writes: { namespace: string; bucket: number; plan: Plan }[] = []
    for (const namespace of namespaces.slice(0, BATCH_SLOTS)) {
      const [site, slot] = placeOf(namespace)
      const views = replica.flat
        .read(site, slot)
        .filter((view) => !catalog.allows(site, slot, view))
      if (views.length === 0) continue
      entries += views.length
      const versions = new Map(views.map((view) => [view.creativeId, view.version]))
      const plan: Plan = (current) => planRemove(current, versions)
      for (const bucket of replica.bucketsChangedBy(namespace, plan))
        writes.push({ namespace, bucket, plan })
    }
    const removal = { namespaces: namespaces.slice(BATCH_SLOTS), entries, replyTo }
    if (writes.length + removal.namespaces.length === 0)
      return replyTo?.tell({ type: 'Removed', entries })
    const confirmed = withMajority(this.#context.system, async (consistency) => {
      const results = writes.map(({ namespace, bucket, plan }) =>
        replica.write(namespace, bucket, plan, consistency),
      )
      if ((await Promise.all(results)).includes(false)) throw new Error('no majority')
    })
    this.#context.pipeToSelf(
      confirmed,
      () => ({ type: 'BatchRemoved', removal }),
      () => ({ type: 'BatchFailed', removal }),
    )
  }

  #warnIfLarge(entries: number): void {
    if (entries < LARGE_ENTRIES || this.#hasWarned) return
    this.#hasWarned = true
    this.#context.log.warn(
      { entries },
      'the index is large, and garbage collection may pause this node for seconds. Lower --candidates-max on every node',
    )
  }

  #slotsWith(matches: (view: ServeView) => boolean, { site }: IndexScope = {}): string[] {
    const { flat } = this.#parts.replica
    return flat.namespaces(site).filter((namespace) => flat.viewsOf(namespace).some(matches))
  }

  #putOptions(): PutOptions {
    const { clock, replica } = this.#parts
    const now = this.#now()
    // The TTL is in scenario (simulated) time. If that clock runs fast, entries must still last a real minute, to
    // outlive the gap between auctions. If it runs slowly, the TTL is shortened so that entries do not outlive their
    // replicated keys, which expire in real time.
    const ttlMs = Math.max(CANDIDATE_TTL_MS * Math.min(1, clock.speed), 60_000 * clock.speed)
    return { now, ttlMs, version: replica.versions.next(now) }
  }

  #now(): number {
    return this.#parts.clock.at(this.#context.system.platform.clock.wallMs())
  }
}

const SWEEP_MS = 120_000
const LARGE_ENTRIES = 300_000
const BATCH_SLOTS = 200
