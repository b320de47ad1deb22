/** The recent events of all nodes of a local or test cluster, bounded in bytes. Pure. */
import { decode } from '../../values.ts'
import { qualified } from '../../record/record.ts'
import { STARTS_MAX } from './changes.ts'
import type {
  Begun,
  EncodedChange,
  Progress,
  TimelineChange,
  TimelineEntry,
  TimelineEvent,
} from './types.ts'

/** Which entries to list. Without any field, all. */
export interface Selection {
  readonly type?: string | undefined
  readonly id?: string | undefined
  /** The first cause of this entry. */
  readonly rootOf?: number | undefined
  /** Adds what the selected entries have caused, and the events of nodes since the first of them. */
  readonly withEffects?: boolean | undefined
  /** Only so many of the latest. */
  readonly last?: number | undefined
}

export interface Selected {
  readonly entries: readonly TimelineEntry[]
  /** How many entries match. */
  readonly count: number
}

interface Run {
  readonly seq: number
  readonly begun: Begun
  readonly attempt: number
  readonly starts: string[]
  progress: Partial<Progress>
  bytes: number
}

interface History {
  readonly runs: Set<Run>
  /** The latest run of each piece of work. */
  readonly latest: Map<string, Run>
}

export class Timeline {
  /** Entries that were removed to stay within the bounds, and events that a node could not report. */
  dropped = 0
  readonly #runs = new Map<string, Run>()
  readonly #entities = new Map<string, History>()
  #bytes = 0
  #seq = 0

  add(event: TimelineEvent): void {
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
    if (this.#bytes > BYTES_MAX)
      this.#drop(this.#runs.values(), () => this.#bytes > 0.9 * BYTES_MAX)
  }

  /** Records what has happened to a node, or with an empty name to the cluster. */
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

  /** The node has stopped, and reports no further outcomes. */
  interrupt(node: string): void {
    const error = { name: '', message: `node ${node} stopped` }
    for (const { begun, progress } of this.#runs.values()) {
      if (begun.node !== node || progress.error !== undefined) continue
      if (progress.status === undefined) this.add({ run: begun.run, status: 'interrupted', error })
      else if (progress.status === 'unconfirmed') this.add({ run: begun.run, error })
    }
  }

  /** Oldest first. */
  select({ type, id, rootOf, withEffects, last = Infinity }: Selection = {}): Selected {
    const all = [...this.#runs.values()]
    const byLink = new Map(this.#runs)
    for (const run of all) for (const link of run.starts) byLink.set(link, run)
    const causeOf = (run: Run): Run | undefined => byLink.get(run.begun.link)
    let root = all.find(({ seq }) => seq === rootOf)
    for (let steps = all.length; root && causeOf(root) && steps > 0; steps--) root = causeOf(root)
    const matches = (run: Run): boolean =>
      rootOf === undefined
        ? (type ?? run.begun.type) === run.begun.type && (id ?? run.begun.id) === run.begun.id
        : run === root || (root !== undefined && isSameWork(run.begun, root.begun))
    const chosen = new Set(all.filter(matches))
    const effects = new Map<Run | undefined, Run[]>()
    for (const run of all)
      if (effects.get(causeOf(run))?.push(run) === undefined) effects.set(causeOf(run), [run])
    if (withEffects) addEffects(chosen, all, effects)
    const runs = all.filter((run) => chosen.has(run))
    const entries = runs
      .slice(-last)
      .map((run) => entryOf(run, causeOf(run), effects.get(run) ?? []))
    return { entries, count: runs.length }
  }

  #begin(begun: Begun): Run {
    const key = qualified(begun.type, begun.id)
    const history = this.#entities.get(key) ?? { runs: new Set(), latest: new Map() }
    this.#entities.set(key, history)
    const attempt = (history.latest.get(begun.work)?.attempt ?? 0) + 1
    const run: Run = { seq: ++this.#seq, begun, attempt, starts: [], progress: {}, bytes: 0 }
    if (begun.work !== '') history.latest.set(begun.work, run)
    this.#runs.set(begun.run, run)
    const { runs } = history
    // A task that is still running stays, although its commits may fill the history.
    if (runs.size >= ENTITY_RUNS_MAX) {
      const ended = [...runs].filter(({ progress }) => progress.status !== undefined)
      this.#drop(ended, () => runs.size > 0.9 * ENTITY_RUNS_MAX)
    }
    runs.add(run)
    this.#entities.set(key, history)
    return run
  }

  #drop(runs: Iterable<Run>, isTooMuch: () => boolean): void {
    for (const run of runs) {
      if (!isTooMuch()) return
      const { type, id, work } = run.begun
      const history = this.#entities.get(qualified(type, id)) as History
      history.runs.delete(run)
      if (history.latest.get(work) === run) history.latest.delete(work)
      if (history.runs.size === 0) this.#entities.delete(qualified(type, id))
      this.#runs.delete(run.begun.run)
      this.#bytes -= run.bytes
      this.dropped++
    }
  }
}

function isSameWork(a: Begun, b: Begun): boolean {
  return a.work !== '' && a.work === b.work && a.type === b.type && a.id === b.id
}

function addEffects(
  chosen: Set<Run>,
  all: readonly Run[],
  effects: ReadonlyMap<unknown, readonly Run[]>,
): void {
  // The loop also visits what it adds.
  for (const run of chosen) for (const effect of effects.get(run) ?? []) chosen.add(effect)
  const first = all.find((run) => chosen.has(run))?.seq ?? Infinity
  for (const run of all) if (run.begun.kind === 'node' && run.seq > first) chosen.add(run)
}

function entryOf(
  { seq, attempt, begun, progress }: Run,
  cause: Run | undefined,
  caused: readonly Run[],
): TimelineEntry {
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
  }
}

function changeOf({ path, before, after }: EncodedChange): TimelineChange {
  return {
    path,
    ...(before !== undefined && { before: decode(before) }),
    ...(after !== undefined && { after: decode(after) }),
  }
}

/** An estimate of the heap that plain data takes. */
export function sizeOf(value: unknown): number {
  if (typeof value === 'string') return 24 + 2 * value.length
  if (typeof value !== 'object' || value === null) return 8
  let bytes = 64
  for (const each of Object.values(value)) bytes += sizeOf(each)
  return bytes
}

const BYTES_MAX = 32 * 1024 * 1024
/** Keeps a busy entity from displacing all others. */
const ENTITY_RUNS_MAX = 1_000
