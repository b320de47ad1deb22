// The functions of this file run in the writer thread from their source text: they use only their
// parameters and globals.
import type * as Threads from 'node:worker_threads'
// The ESM declarations of `lmdb` do not compile without `skipLibCheck`.
import type { Database, open as Open, RootDatabase } from 'lmdb' with {
  'resolution-mode': 'require',
}
import type { hash as Hash } from 'node:crypto'
import type { IndexTables, indexWriter, RoundChange } from './lmdb-index-writer.ts'
import type { LoadFence, Write, WriteOutcome } from './store.ts'

export interface Tables extends IndexTables {
  readonly heads: Database<Head, string>
  readonly states: Database<Uint8Array, string>
  readonly events: Database<Uint8Array, [id: string, revision: number]>
  readonly tags: Database<true, [tag: string, id: string]>
  readonly due: Database<true, [dueAt: number, id: string]>
  /** Due times by id, kept outside `Head` because format 1 writers overwrite that. */
  readonly dueTimes: Database<number, string>
  readonly extras: Database<Extras, string>
  readonly expiring: Database<true, [expiresAt: number, id: string]>
  readonly groups: Database<Group, string>
  /** Row values, keyed by the id's hash followed by the row key in UTF-8. */
  readonly rows: Database<Uint8Array, Uint8Array>
  /** Tables from above with undecoded keys: `lmdb` decodes long strings with control characters wrongly. */
  readonly raw: {
    readonly heads: Database<Head, Buffer>
    readonly events: Database<Uint8Array, Buffer>
    readonly tags: Database<true, Buffer>
    readonly due: Database<true, Buffer>
    readonly expiring: Database<true, Buffer>
  }
}

/** Fields kept outside `Head`, which format 2 writers overwrite. Absent means generation 0 and no expiry. */
type Extras = readonly [generation: number, expiresAt: number | null]

interface Group {
  readonly epoch: number
  readonly generation: number
}

/** A load's request to raise the epochs of an entity and its group. It may create an empty record. */
export interface Claim extends Pick<Write, 'id' | 'epoch'> {
  readonly fence: LoadFence | undefined
}

interface Head {
  readonly revision: number
  readonly epoch: number
  readonly tags: readonly string[]
  /** Whether the entity has a state or events. */
  readonly isKept?: boolean
  /** Whether the last write had index entries. */
  readonly isIndexed?: true
}

/** A write whose values are ranges of `Commit.records`. A tuple, because JSON without names is faster. */
export type Change = readonly [
  id: string,
  epoch: number,
  after: number,
  tags: readonly string[],
  /** An empty list keeps the stored state. */
  state: Range | readonly [] | null,
  group: string | null,
  generation: number,
  more: MoreChanges,
]

/** The less common parts of a write. */
interface MoreChanges extends Pick<Write, 'dueAt' | 'expiresAt' | 'indexes'> {
  readonly events: readonly Range[] | undefined
  /** The key range of the events to delete. */
  readonly forgets: Bounds | undefined
  readonly rows: readonly PackedRowChange[] | undefined
  /** The key ranges of a removed entity's rows and events. */
  readonly removes: { readonly rows: Bounds; readonly events: Bounds } | undefined
}

export type PackedRowChange =
  | readonly [type: 'Put', key: Range, value: Range]
  | readonly [type: 'Delete', key: Range]
  | readonly [type: 'DeleteRange', bounds: Bounds]
export type Bounds = readonly [from: Range, to: Range]
export type Range = readonly [start: number, end: number]

/** A request to the writer thread. */
export interface Commit {
  /** The changes as JSON, which crosses threads faster than objects. */
  readonly changes: string
  readonly records: Uint8Array<ArrayBuffer>
}

/** An outcome for each change, null for `Written`; or why the transaction failed. */
export type Committed = readonly (WriteOutcome | null)[] | string

export interface WriterData {
  /** The file of the `lmdb` module. */
  readonly lmdb: string
  readonly path: string
  readonly mode: typeof MODE
  /** Shared-memory flags that delay process exit during a transaction. */
  readonly isBusy: Int32Array
  readonly isExiting: Int32Array
}

export function openTables(root: RootDatabase): Tables {
  // These tables' key comparison reads up to three bytes past a key, which must be zero.
  const undecoded = {
    keyEncoder: {
      writeKey(key: Uint8Array, target: Uint8Array, start: number): number {
        const end = start + key.length
        target.set(key, start)
        target.fill(0, end, end + 4)
        return end
      },
      readKey: (source: Uint8Array, start: number, end: number) =>
        Buffer.from(source.subarray(start, end)),
    },
  }
  return {
    root,
    heads: root.openDB({ name: 'heads' }),
    states: root.openDB({ name: 'states', encoding: 'binary' }),
    events: root.openDB({ name: 'events', encoding: 'binary' }),
    tags: root.openDB({ name: 'tags' }),
    due: root.openDB({ name: 'due' }),
    dueTimes: root.openDB({ name: 'due-times' }),
    extras: root.openDB({ name: 'extras' }),
    expiring: root.openDB({ name: 'expiring' }),
    groups: root.openDB({ name: 'groups' }),
    rows: root.openDB({ name: 'rows', encoding: 'binary', keyEncoding: 'binary' }),
    indexed: root.openDB({ name: 'indexed' }),
    entries: root.openDB({ name: 'index-entries', encoding: 'string', keyEncoding: 'binary' }),
    rounds: root.openDB({ name: 'index-rounds' }),
    marks: root.openDB({ name: 'index-marks' }),
    raw: {
      heads: root.openDB({ name: 'heads', ...undecoded }),
      events: root.openDB({ name: 'events', encoding: 'binary', ...undecoded }),
      tags: root.openDB({ name: 'tags', ...undecoded }),
      due: root.openDB({ name: 'due', ...undecoded }),
      expiring: root.openDB({ name: 'expiring', ...undecoded }),
    },
  }
}

/** The writer thread: commits all waiting requests in one transaction, until it receives null. */
export function serveCommits(
  threads: typeof Threads,
  load: (path: string) => { open: typeof Open; hash: typeof Hash },
  tablesOf: typeof openTables,
  indexWriterOf: typeof indexWriter,
): void {
  const port = threads.parentPort as Threads.MessagePort
  const { lmdb, path, mode, isBusy, isExiting } = threads.workerData as WriterData
  const leave = (): void => {
    Atomics.store(isBusy, 0, 0)
    Atomics.notify(isBusy, 0)
  }
  /** Delays process exit until `leave`. Returns false if the process is already exiting. */
  const enter = (): boolean => {
    Atomics.store(isBusy, 0, 1)
    if (Atomics.load(isExiting, 0) === 0) return true
    leave()
    return false
  }
  process.on('exit', leave)
  if (!enter()) return
  const { open } = load(lmdb)
  const gate = open({ path: `${path}-gate`, ...mode })
  const tables = gate.transactionSync(() => tablesOf(open({ path, ...mode })))
  const { root, heads, states, events, tags, due, dueTimes, extras, expiring, groups, rows, raw } =
    tables
  const indexes = indexWriterOf(tables, load('node:crypto').hash)
  leave()
  const noExtras: Extras = [0, null]
  const noHead: Head = { revision: 0, epoch: 0, tags: [] }

  function groupOf(name: string | null): Group {
    return (name === null ? undefined : groups.get(name)) ?? { epoch: 0, generation: 0 }
  }

  function claim({ id, epoch, fence }: Claim): null {
    const group = groupOf(fence?.group ?? null)
    if (epoch < group.epoch) return null
    if (fence !== undefined && epoch > group.epoch) groups.putSync(fence.group, { ...group, epoch })
    const head = heads.get(id)
    if (head === undefined) {
      if (fence !== undefined && !fence.claimsId) return null
      setExtras(id, noExtras, [group.generation, null])
    }
    if (epoch > (head?.epoch ?? 0)) heads.putSync(id, { ...(head ?? noHead), epoch })
    return null
  }

  /** Applies one write. An absent record is fenced by its group's epoch and generation. */
  function apply(change: Change, records: Uint8Array): WriteOutcome | null {
    const [id, epoch, after, newTags, state, groupName, fenceGeneration, more] = change
    const found = heads.get(id)
    const head = found ?? noHead
    const group = found === undefined ? groupOf(groupName) : undefined
    const newest = (group ?? head).epoch
    if (epoch < newest) return { type: 'Fenced', epoch: newest }
    if (after !== head.revision) return { type: 'Conflict', revision: head.revision }
    const before = (found && extras.get(id)) ?? noExtras
    const generation = group?.generation ?? before[0]
    if (groupName !== null) {
      if (group !== undefined && fenceGeneration !== generation)
        return { type: 'Conflict', revision: 0, generation }
      if (fenceGeneration < generation) return { type: 'Conflict', revision: head.revision }
    }
    if (state === null) states.removeSync(id)
    else if (state.length === 2) states.putSync(id, records.subarray(...state))
    const kept = state === null ? [] : newTags
    setTags(id, head.tags, kept)
    indexes.written(id, head, kept, more.indexes)
    if (more.removes !== undefined && groupName !== null) {
      removeRange(rows, more.removes.rows, records)
      removeEvents(more.removes.events, records)
      setDue(id, undefined)
      setExtras(id, before, noExtras)
      heads.removeSync(id)
      const last = groupOf(groupName)
      const next = {
        epoch: Math.max(last.epoch, epoch),
        generation: Math.max(last.generation, generation) + 1,
      }
      groups.putSync(groupName, next)
      return null
    }
    let at = after
    for (const event of more.events ?? []) events.putSync([id, ++at], records.subarray(...event))
    if (more.forgets !== undefined) removeEvents(more.forgets, records)
    for (const row of more.rows ?? []) {
      if (row[0] === 'Put') rows.putSync(records.subarray(...row[1]), records.subarray(...row[2]))
      else if (row[0] === 'Delete') rows.removeSync(records.subarray(...row[1]))
      else removeRange(rows, row[1], records)
    }
    setDue(id, more.dueAt)
    setExtras(id, before, [generation, more.expiresAt ?? null])
    heads.putSync(id, {
      revision: Math.max(at, after + 1),
      epoch,
      tags: kept,
      isKept: state !== null,
      ...(more.indexes !== undefined && { isIndexed: true }),
    })
    return null
  }

  /** Deletes a range in pages, to bound the keys held in memory. */
  function removeRange(
    table: Database<Uint8Array, Uint8Array>,
    [from, to]: Bounds,
    records: Uint8Array,
    keyLength?: number,
  ): void {
    const range = { start: records.subarray(...from), end: records.subarray(...to), limit: 1_000 }
    for (let exclusiveStart = false; ; exclusiveStart = true) {
      const keys = [...table.getKeys({ ...range, exclusiveStart })]
      for (const key of keys) if (key.length === (keyLength ?? key.length)) table.removeSync(key)
      if (keys.length < range.limit) return
      range.start = keys.at(-1) as Uint8Array
    }
  }

  /** Deletes an entity's events. Longer keys in the range belong to ids that extend this id with a NUL. */
  function removeEvents(bounds: Bounds, records: Uint8Array): void {
    const [[start, end]] = bounds
    removeRange(raw.events, bounds, records, end - start)
  }

  function setTags(id: string, before: readonly string[], after: readonly string[]): void {
    if (before.length === after.length && before.every((tag, i) => tag === after[i])) return
    const had = new Set(before)
    const has = new Set(after)
    for (const tag of had) if (!has.has(tag)) tags.removeSync([tag, id])
    for (const tag of has) if (!had.has(tag)) tags.putSync([tag, id], true)
  }

  function setExtras(id: string, before: Extras, after: Extras): void {
    const [generation, expiresAt] = after
    if (before[0] === generation && before[1] === expiresAt) return
    if (before[1] !== null) expiring.removeSync([before[1], id])
    if (expiresAt !== null) expiring.putSync([expiresAt, id], true)
    if (generation === 0 && expiresAt === null) extras.removeSync(id)
    else extras.putSync(id, after)
  }

  function setDue(id: string, dueAt: number | undefined): void {
    const before = dueTimes.get(id)
    if (before === dueAt) return
    if (before !== undefined) due.removeSync([before, id])
    if (dueAt === undefined) dueTimes.removeSync(id)
    else {
      due.putSync([dueAt, id], true)
      dueTimes.putSync(id, dueAt)
    }
  }

  port.on('message', (first: Commit | null) => {
    if (!enter()) return
    if (first === null)
      return void Promise.all([root.close(), gate.close()]).then(() => port.close())
    const commits = [first]
    const applyAll = (): Committed[] => {
      for (let next; (next = threads.receiveMessageOnPort(port));)
        commits.push(next.message as Commit)
      indexes.start()
      return commits.map(({ changes, records }) =>
        (JSON.parse(changes) as (Change | Claim | RoundChange)[]).map((change) => {
          if ('index' in change) return indexes.change(change)
          return 'id' in change ? claim(change) : apply(change, records)
        }),
      )
    }
    let replies: readonly Committed[]
    try {
      // A process that dies during a read, such as an interrupted export, would keep LMDB from reusing any page.
      root.readerCheck()
      replies = gate.transactionSync(() => root.transactionSync(applyAll))
    } catch (error) {
      replies = commits.map(() => String(error))
    }
    leave()
    for (const reply of replies) port.postMessage(reply, [])
  })
}

export const MODE = {
  noSubdir: true,
  maxDbs: 16,
  // A commit is on disk when it returns. Otherwise a full disk causes unhandled rejections inside `lmdb`.
  overlappingSync: false,
  eventTurnBatching: false,
} as const
