import { type ActorRef, Behaviors, Receptionist, ServiceKey } from '@troupe/actor'
import {
  escapeActorName,
  type Figure,
  MetricSources,
  runOutsideAsyncContext,
} from '@troupe/actor/spi'
import type { ClusterEvent } from '@troupe/cluster'
import type { PersistenceStore } from '@troupe/persistence'
import type { Definition } from '../../api/entity.ts'
import { withinLimits } from '../../client/read-limits.ts'
import { digest } from '../../record/protocol.ts'
import { loadOwnRecord } from '../../store/own-record.ts'
import type { Environment } from '../environment.ts'
import { auditPage, type Outcome } from './audit-page.ts'
import { Audit, FORMAT } from './audit.ts'

interface AuditedType {
  readonly definition: Definition
  readonly audit: Audit
  readonly counts: Record<Outcome, number>
  /** The counts when this node last completed an audit. */
  reported: Record<Outcome, number>
}

/** Drives the `Audit` of each type that has indexes or tags. The types take turns, so they share one rate. */
export class Auditor {
  readonly #environment: Environment
  readonly #store: PersistenceStore
  readonly #code: string
  readonly #types: AuditedType[] = []
  /** When the pause after the last page ends. */
  #pausesUntil = 0
  /** Receives the changes of members. Its registrations tell the other nodes this node's code and types. */
  readonly #marker: ActorRef<ClusterEvent> | undefined

  /** `store` bypasses `persistence`, which a store that rejects the audit's record must not mark unhealthy. */
  constructor(
    environment: Environment,
    definitions: Iterable<Definition>,
    store: PersistenceStore,
    code: string | undefined,
  ) {
    const { system, cluster, persistence, timers } = environment
    this.#environment = environment
    this.#store = store
    // Unknown code equals that of no other process.
    this.#code = code ?? cluster.self.uid
    for (const definition of persistence.canPeek ? definitions : []) {
      if (definition.indexes.size === 0 && definition.tags === undefined) continue
      const counts = { Current: 0, Renewed: 0, Skipped: 0, Failed: 0 }
      const audit = new Audit(cluster.self.uid, this.#code)
      const type = { definition, audit, counts, reported: { ...counts } }
      this.#types.push(type)
      const labels = { type: definition.name }
      MetricSources.get(system).add<AuditedType>({ counts: () => type, figures: FIGURES, labels })
    }
    if (this.#types.length === 0) return
    const changed = (event?: ClusterEvent): void => {
      const members = event && 'member' in event ? [event.member] : []
      for (const { audit } of this.#types)
        audit.membersChanged(cluster.state.members, members, timers.elapsed())
    }
    const listener = Behaviors.receive<ClusterEvent>((event) => {
      if (event.type.startsWith('Member') || event.type === 'CurrentClusterState') changed(event)
      return Behaviors.same
    })
    this.#marker = system.systemActorOf(listener, markerOf(cluster.self.uid))
    cluster.subscribe(this.#marker)
    // Register before `setup`, or a slow one would make this node look like another release.
    Receptionist.get(system).register(keyOf('code', this.#code), this.#marker)
  }

  start(): void {
    const { system, caller } = this.#environment
    if (this.#marker === undefined) return
    for (const { definition } of this.#types)
      if (caller.type(definition.name).mayHost)
        Receptionist.get(system).register(keyOf('type', definition.name), this.#marker)
    void runOutsideAsyncContext(() => this.#run())
  }

  get #isOver(): boolean {
    const { timers, system } = this.#environment
    return timers.isStopped || system.coordinatedShutdown.reason !== undefined
  }

  get #hasCalls(): boolean {
    const { budget, caller } = this.#environment
    return budget.waiting.calls > 0 || !caller.isIdle
  }

  async #run(): Promise<void> {
    const { timers } = this.#environment
    while (!this.#isOver) {
      const waitMs = Math.min(...this.#types.map(({ audit }) => audit.dueAt)) - timers.elapsed()
      // A test that skips idle time must not skip a turn that is planned.
      await (waitMs === Infinity
        ? timers.idle(POLL_MS)
        : timers.sleep(Math.max(1, Math.min(Math.ceil(waitMs), POLL_MS))))
      for (const type of this.#types) {
        if (timers.elapsed() < type.audit.dueAt || this.#isOver) continue
        // Ignore the reason: persistence logs a failing store.
        await this.#turn(type).catch(() => type.audit.failed(timers.elapsed()))
      }
    }
  }

  /** Reads the position, scans for up to `TURN_MS`, and stores the position. */
  async #turn(type: AuditedType): Promise<void> {
    const { caller, cluster, timers } = this.#environment
    const { audit, definition } = type
    const hosts = await this.#membersWith('type', definition.name)
    // This node's own registration may not be listed yet.
    if (caller.type(definition.name).mayHost) hosts.add(cluster.self.uid)
    if (!audit.elect(hosts, timers.elapsed())) return
    const alike = await this.#membersWith('code', this.#code)
    const record = await this.#optional(
      loadOwnRecord(this.#store, `audit-${definition.name}`, FORMAT),
    )
    if (!audit.begin(alike, record?.text, timers.elapsed())) return
    const endsAt = timers.elapsed() + TURN_MS
    for (let after; (after = audit.position(timers.elapsed())) !== undefined;) {
      await timers.sleep(Math.max(0, this.#pausesUntil - timers.elapsed()))
      if (this.#isOver) break
      await this.#scan(type, after)
      if (this.#pausesUntil >= endsAt) break
    }
    if (record && (await this.#optional(record.replace(audit.record)))) audit.saved()
  }

  async #scan(type: AuditedType, after: string): Promise<void> {
    const { persistence, system, timers } = this.#environment
    const { audit, counts, definition, reported } = type
    const [startedAt, hadCalls] = [timers.elapsed(), this.#hasCalls]
    const query = { tag: definition.name, ...(after !== '' && { after }), limit: PAGE }
    const ids = await persistence.ids(query)
    const outcomes = await auditPage(this.#environment, definition, ids)
    for (const outcome of outcomes) counts[outcome]++
    if (audit.scanned(ids, outcomes.includes('Failed'), timers.elapsed())) {
      const [renewed, skipped] = [
        counts.Renewed - reported.Renewed,
        counts.Skipped - reported.Skipped,
      ]
      type.reported = { ...counts }
      if (renewed + skipped > 0)
        system.log.info({ entity: definition.name, renewed, skipped }, 'indexes and tags audited')
    }
    const now = timers.elapsed()
    const factor = hadCalls || this.#hasCalls ? PAUSE_FACTOR : IDLE_PAUSE_FACTOR
    this.#pausesUntil = now + Math.min(factor * (now - startedAt), PAUSE_MS_MAX)
  }

  async #membersWith(kind: string, name: string): Promise<Set<string>> {
    const { cluster, system } = this.#environment
    const listing = await Receptionist.get(system).find(keyOf(kind, name), LIMITS)
    const names = new Set(listing.allServiceInstances.map(({ path }) => path.split('/').at(-1)))
    const uids = cluster.state.members.map(({ node }) => node.uid)
    return new Set(uids.filter((uid) => names.has(markerOf(uid))))
  }

  /** Ignores a failed call for the record, because a custom store may reject its id. */
  #optional<T>(call: Promise<T>): Promise<T | undefined> {
    return withinLimits(call, LIMITS, this.#environment.timers).catch(() => undefined)
  }
}

function keyOf(kind: string, name: string): ServiceKey<ClusterEvent> {
  return ServiceKey.create<ClusterEvent>(`troupe-audit-${kind}-${digest(name)}`)
}

function markerOf(uid: string): string {
  return escapeActorName(`troupe-audit-${uid}`)
}

const FIGURES: readonly Figure<AuditedType>[] = [
  [
    'app_audit_pending',
    '1 while this node has yet to complete an audit of index entries and tags, or to decide on one.',
    ({ audit }) => Number(audit.dueAt < Infinity),
  ],
  [
    'app_audit_checked_total',
    'Entities whose index entries and tags this node has compared with its code.',
    ({ counts }) => counts.Current + counts.Renewed,
  ],
  [
    'app_audit_renewed_total',
    'Entities that were written because that comparison found a difference.',
    ({ counts }) => counts.Renewed,
  ],
  [
    'app_audit_skipped_total',
    'Entities that keep their entries and tags, because the state is unreadable or a function fails.',
    ({ counts }) => counts.Skipped,
  ],
  [
    'app_audit_failures_total',
    'Entities that could not be read or renewed, and will be retried.',
    ({ counts }) => counts.Failed,
  ],
]

const LIMITS = { timeoutMs: 10_000 }
const POLL_MS = 1_000
const TURN_MS = 5_000
const PAGE = 256
/** Beside calls, an audit works for a 15th of the time. A busy store makes a page slower, and so the pause longer. */
const PAUSE_FACTOR = 14
const IDLE_PAUSE_FACTOR = 2
const PAUSE_MS_MAX = 30_000
