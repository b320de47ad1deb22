/** Keeps the recent events of all nodes of a local or test cluster, up to a size limit. Does no I/O. */
import { decode } from '../../values.ts'
import { qualified } from '../../record/record.ts'
import { STARTS_MAX } from './changes.ts'
import type {
  ActorEntry,
  Begun,
  EncodedChange,
  Progress,
  TimelineChange,
  TimelineEvent,
} from './types.ts'

/** A timeline filter. An omitted `type`, `id` or `name` matches any value. */
export interface Selection {
  readonly type?: string | undefined
  readonly id?: string | undefined
  /** Matches an entry's name, such as a method, a message, or a replicated write's consistency level. */
  readonly name?: string | undefined
  /** Includes the messages of behaviors and the writes of replicated data. */
  readonly withActors?: boolean | undefined
  readonly onlyFailures?: boolean | undefined
  /** Matches the messages that became dead letters for this reason. */
  readonly dropReason?: string | undefined
  /** Matches the entries after this `seq` that no actor or entity caused. */
  readonly sentAfter?: number | undefined
  /** Selects all attempts of the root cause of the entry with this `seq`. Overrides `type`, `id` and `name`. */
  readonly rootOf?: number | undefined
  /** Adds the entries that the selected entries caused, and the node events since the first selected entry. */
  readonly withEffects?: boolean | undefined
  /** The maximum number of entries. Later entries are preferred. */
  readonly last?: number | undefined
}

export interface Selected {
  readonly entries: readonly ActorEntry[]
  /** The number of matching entries, before `last` applies. */
  readonly count: number
}

interface Run {
  readonly seq: number
  begun: Begun
  readonly attempt: number
  readonly starts: string[]
  progress: Partial<Progress>
  bytes: number
}

interface History {
  readonly runs: Set<Run>
  readonly latest: Map<string, Run>
}

export class Timeline {
  /** The number of entries evicted here or dropped by nodes. */
  dropped = 0
  readonly #runs = new Map<string, Run>()
  readonly #entities = new Map<string, History>()
  #bytes = 0
  /**
   * The part of `#bytes` used by actor messages and replicated writes. It is capped, to leave room for entity calls.
   */
  #actorBytes = 0
  #seq = 0

  /** The `seq` of the latest entry. */
  get lastSeq(): number {
    return this.#seq
  }

  add(event: TimelineEvent): void {
    // Ignore duplicates: each time that a node reports progress of an actor message or replicated write, it resends the
    // `Begun` event.
    if ('kind' in event && event.flow !== undefined && this.#runs.has(event.run)) return
    const run = 'kind' in event ? this.#begin(event) : this.#runs.get(event.run)
    if (run === undefined) return
    if (!('kind' in event)) {
      const { starts = [], ...progress } = event
      run.starts.push(...starts.slice(0, 2 * STARTS_MAX - run.starts.length))
      run.progress = { ...run.progress, ...progress }
    }
    const bytes = sizeOf(event)
    run.bytes += bytes
    this.#bytes += bytes
    if (run.begun.flow !== undefined) this.#actorBytes += bytes
    while (this.#actorBytes > BYTES_MAX / 2) this.#shortenLongestFlow()
    if (this.#bytes > BYTES_MAX)
      this.#drop(this.#runs.values(), () => this.#bytes > 0.9 * BYTES_MAX)
  }

  /** Records an event of a node, or of the cluster if `node` is empty. */
  note(at: number, node: string, name: string): void {
    const run = `node#${this.#seq}`
    this.add({
      run,
      at,
      node,
      kind: 'node',
      type: '',
      id: '',
      name,
      args: '[]',
      work: '',
      link: '',
    })
    this.add({ run, status: 'done' })
  }

  /** Records an event of the cluster whose outcome is open. Returns a function that replaces `name` with the outcome. */
  notePending(at: number, name: string): (outcome: string) => void {
    const run = `node#${this.#seq}`
    this.note(at, '', name)
    const noted = this.#runs.get(run) as Run
    return (outcome) => void (noted.begun = { ...noted.begun, name: outcome })
  }

  interrupt(node: string): void {
    const error = { name: '', message: `node ${node} stopped` }
    for (const { begun, progress } of this.#runs.values()) {
      if (begun.node !== node || progress.error !== undefined) continue
      if (progress.status === undefined) this.add({ run: begun.run, status: 'interrupted', error })
      else if (progress.status === 'unconfirmed') this.add({ run: begun.run, error })
    }
  }

  select(selection: Selection = {}): Selected {
    const {
      type,
      id,
      name,
      dropReason,
      sentAfter,
      rootOf,
      withEffects,
      withActors,
      onlyFailures,
      last = Infinity,
    } = selection
    let all = [...this.#runs.values()].filter(({ begun }) => withActors || begun.flow === undefined)
    const byLink = new Map(all.map((run) => [run.begun.run, run]))
    for (const run of all) for (const link of run.starts) byLink.set(link, run)
    const causeOf = (run: Run): Run | undefined => byLink.get(run.begun.link)
    let root = all.find(({ seq }) => seq === rootOf)
    for (let steps = all.length; root && causeOf(root) && steps > 0; steps--) root = causeOf(root)
    const matches = (run: Run): boolean =>
      rootOf === undefined
        ? (type ?? run.begun.type) === run.begun.type &&
          (id ?? run.begun.id) === run.begun.id &&
          (name ?? run.begun.name) === run.begun.name &&
          (dropReason === undefined || dropReason === dropReasonOf(run)) &&
          (sentAfter === undefined || (run.seq > sentAfter && !run.begun.from && !causeOf(run)))
        : run === root || (root !== undefined && isSameWork(run.begun, root.begun))
    const effects = new Map<Run | undefined, Run[]>()
    for (const run of all)
      if (effects.get(causeOf(run))?.push(run) === undefined) effects.set(causeOf(run), [run])
    if (withActors) all = inOrder(all, causeOf)
    const writes = writeCounts(all, causeOf)
    const chosen = new Set(all.filter(matches))
    if (withEffects) addEffects(chosen, all, effects)
    const runs = all.filter((run) => chosen.has(run) && (!onlyFailures || run.progress.error))
    const entries = (withActors && rootOf === undefined ? withoutRepeats(runs, last) : runs)
      .slice(-last)
      .map((run) => ({
        ...entryOf(run, causeOf(run), effects.get(run) ?? []),
        ...(writes.has(run) && { writes: writes.get(run) }),
      }))
    return { entries, count: runs.length }
  }

  #begin(begun: Begun): Run {
    const key = historyOf(begun)
    const history = this.#entities.get(key) ?? { runs: new Set(), latest: new Map() }
    this.#entities.set(key, history)
    const attempt = (history.latest.get(begun.work)?.attempt ?? 0) + 1
    const run: Run = { seq: ++this.#seq, begun, attempt, starts: [], progress: {}, bytes: 0 }
    if (begun.work !== '') history.latest.set(begun.work, run)
    this.#runs.set(begun.run, run)
    const { runs } = history
    // Keep an entity's unfinished entries. Otherwise a running task's many commits would evict the task's own entry.
    if (runs.size >= ENTITY_RUNS_MAX) {
      const ended = [...runs].filter(({ progress }) => progress.status !== undefined)
      this.#drop(
        begun.flow === undefined ? ended : failuresLast(runs),
        () => runs.size > 0.9 * ENTITY_RUNS_MAX,
      )
    }
    runs.add(run)
    this.#entities.set(key, history)
    return run
  }

  #shortenLongestFlow(): void {
    const flows = [...this.#entities].flatMap(([key, { runs }]) =>
      key.startsWith(FLOW) ? [runs] : [],
    )
    const runs = flows.reduce((a, b) => (b.size > a.size ? b : a))
    const size = Math.floor(0.9 * runs.size)
    this.#drop(failuresLast(runs), () => runs.size > size)
  }

  #drop(runs: Iterable<Run>, isTooMuch: () => boolean): void {
    for (const run of runs) {
      if (!isTooMuch()) return
      const { work, flow } = run.begun
      const history = this.#entities.get(historyOf(run.begun)) as History
      history.runs.delete(run)
      if (history.latest.get(work) === run) history.latest.delete(work)
      if (history.runs.size === 0) this.#entities.delete(historyOf(run.begun))
      this.#runs.delete(run.begun.run)
      this.#bytes -= run.bytes
      if (flow !== undefined) this.#actorBytes -= run.bytes
      this.dropped++
    }
  }
}

/** Returns the key of an entry's history. Calls are limited per entity, and messages and writes per kind of flow. */
function historyOf({ type, id, flow }: Begun): string {
  return flow === undefined ? qualified(type, id) : FLOW + flow
}

/** Sorts entries for eviction, oldest first, except that recent failures go last. */
function failuresLast(runs: ReadonlySet<Run>): Run[] {
  const byTime = [...runs].sort((a, b) => a.begun.at - b.begun.at)
  const kept = new Set(byTime.filter(({ progress }) => progress.error).slice(-FAILURES_KEPT))
  return [...byTime.filter((run) => !kept.has(run)), ...kept]
}

/** Sorts entries by time, because actor messages are reported late. At equal times, a cause precedes its effects. */
function inOrder(all: readonly Run[], causeOf: (run: Run) => Run | undefined): Run[] {
  const [previous, latest] = [new Map<Run, Run | undefined>(), new Map<string, Run>()]
  const byTime = all.toSorted((a, b) => a.begun.at - b.begun.at)
  for (const run of byTime) {
    const lane = `${run.begun.node} ${run.begun.flow}`
    previous.set(run, latest.get(lane))
    latest.set(lane, run)
  }
  const [seen, ordered] = [new Set<Run>(), [] as Run[]]
  const add = (run: Run | undefined, at: number): void => {
    if (run?.begun.at !== at || seen.has(run)) return
    seen.add(run)
    add(previous.get(run), at)
    add(causeOf(run), at)
    ordered.push(run)
  }
  for (const run of byTime) add(run, run.begun.at)
  return ordered
}

/** Counts the replicated writes that each entry caused, directly or indirectly. `ordered` must list causes first. */
function writeCounts(
  ordered: readonly Run[],
  causeOf: (run: Run) => Run | undefined,
): ReadonlyMap<Run | undefined, number> {
  const counts = new Map<Run | undefined, number>()
  for (const run of ordered.toReversed()) {
    const count = run.begun.kind === 'write' ? 1 : counts.get(run)
    if (count !== undefined) counts.set(causeOf(run), count + (counts.get(causeOf(run)) ?? 0))
  }
  return counts
}

/**
 * Shortens `runs` to `last` entries, by dropping the oldest entries of the most frequent kinds. Does nothing unless
 * `runs` includes actor messages or replicated writes.
 */
function withoutRepeats(runs: readonly Run[], last: number): readonly Run[] {
  if (runs.length <= last || runs.every(({ begun }) => begun.flow === undefined)) return runs
  const counts = new Map<string, number>()
  const ranked = runs.toReversed().map((run) => {
    const kind = `${run.begun.type} ${run.begun.name} ${run.begun.flow} ${run.progress.status}`
    counts.set(kind, (counts.get(kind) ?? 0) + 1)
    return { run, rank: counts.get(kind) as number }
  })
  const kept = new Set(
    ranked
      .sort((a, b) => a.rank - b.rank)
      .slice(0, last)
      .map(({ run }) => run),
  )
  return runs.filter((run) => kept.has(run))
}

function dropReasonOf({ progress: { error } }: Run): string | undefined {
  return error?.name === 'Dropped' ? error.message : undefined
}

function isSameWork(a: Begun, b: Begun): boolean {
  return a.work !== '' && a.work === b.work && a.type === b.type && a.id === b.id
}

function addEffects(
  chosen: Set<Run>,
  all: readonly Run[],
  effects: ReadonlyMap<unknown, readonly Run[]>,
): void {
  // Iterating a growing Set also visits the additions, so indirect effects are included.
  for (const run of chosen) for (const effect of effects.get(run) ?? []) chosen.add(effect)
  const first = all.findIndex((run) => chosen.has(run))
  for (const run of first < 0 ? [] : all.slice(first))
    if (run.begun.kind === 'node') chosen.add(run)
}

function entryOf(
  { seq, attempt, begun, progress }: Run,
  cause: Run | undefined,
  caused: readonly Run[],
): ActorEntry {
  const { at, node, kind, type, id, name, args, caller } = begun
  const { status = 'running', result, error, changes = [], effects = [], durationMs } = progress
  const hasResult = result !== undefined && status !== 'failed'
  return {
    seq,
    causedBy: cause?.seq,
    caused: caused.map((each) => each.seq),
    at,
    node,
    kind,
    type,
    id,
    name,
    args: decode(args) as unknown[],
    caller: caller && decode(caller),
    attempt,
    status,
    result: hasResult ? decode(result) : undefined,
    error,
    changes: changes.map(changeOf),
    effects,
    durationMs,
    ...(begun.from && { from: begun.from }),
    ...(kind === 'write' && { acknowledgements: progress.acknowledgements ?? [] }),
  }
}

function changeOf({ path, before, after }: EncodedChange): TimelineChange {
  return {
    path,
    ...(before !== undefined && { before: decode(before) }),
    ...(after !== undefined && { after: decode(after) }),
  }
}

export function sizeOf(value: unknown): number {
  if (typeof value === 'string') return 24 + 2 * value.length
  if (typeof value !== 'object' || value === null) return 8
  let bytes = 64
  for (const each of Object.values(value)) bytes += sizeOf(each)
  return bytes
}

/**
 * In `#entities`, actor messages and replicated writes are keyed by this prefix plus `Begun.flow`. No entity type's
 * name starts with it.
 */
const FLOW = '#'
const FAILURES_KEPT = 100
const BYTES_MAX = 32 * 1024 * 1024
/**
 * The most entries under one key of `#entities`, so that a busy entity cannot displace all other entries. An entity's
 * unfinished entries may exceed this limit.
 */
const ENTITY_RUNS_MAX = 1_000
