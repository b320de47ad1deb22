// The functions of this file run in the writer thread from their source text: they use only their
// parameters and globals.
import type * as Threads from 'node:worker_threads'
import type { Database, open as Open, RootDatabase } from 'lmdb'
import type { Write, WriteOutcome } from './store.ts'

export interface Tables {
  readonly root: RootDatabase
  readonly heads: Database<Head, string>
  readonly states: Database<Uint8Array, string>
  readonly events: Database<Uint8Array, [id: string, revision: number]>
  readonly tags: Database<true, [tag: string, id: string]>
  readonly due: Database<true, [dueAt: number, id: string]>
  /** Not part of the head, which a writer of version 1 replaces. */
  readonly dueTimes: Database<number, string>
}

interface Head {
  readonly revision: number
  readonly epoch: number
  readonly tags: readonly string[]
  /** Whether there is a state, or events. */
  readonly isKept?: boolean
}

/** A write whose values are ranges of `Commit.records`. */
export interface Change extends Omit<Write, 'events' | 'state'> {
  readonly events: readonly Range[]
  readonly state: Range | null | undefined
}
type Range = readonly [start: number, end: number]

/** A request to the writer thread. */
export interface Commit {
  /** JSON, which crosses threads faster than objects. */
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
  /** Flags in shared memory. */
  readonly isBusy: Int32Array
  readonly isExiting: Int32Array
}

export function openTables(root: RootDatabase): Tables {
  return {
    root,
    heads: root.openDB({ name: 'heads' }),
    states: root.openDB({ name: 'states', encoding: 'binary' }),
    events: root.openDB({ name: 'events', encoding: 'binary' }),
    tags: root.openDB({ name: 'tags' }),
    due: root.openDB({ name: 'due' }),
    dueTimes: root.openDB({ name: 'due-times' }),
  }
}

/** The writer thread: commits all waiting requests in one transaction, until it receives null. */
export function serveCommits(
  threads: typeof Threads,
  load: (path: string) => { open: typeof Open },
  tablesOf: typeof openTables,
): void {
  const port = threads.parentPort as Threads.MessagePort
  const { lmdb, path, mode, isBusy, isExiting } = threads.workerData as WriterData
  const leave = (): void => {
    Atomics.store(isBusy, 0, 0)
    Atomics.notify(isBusy, 0)
  }
  /** False if the process is exiting. Otherwise it does not exit before `leave`. */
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
  const { root, heads, states, events, tags, due, dueTimes } = gate.transactionSync(() =>
    tablesOf(open({ path, ...mode })),
  )
  leave()

  function apply(
    change: Change | Pick<Change, 'id' | 'epoch'>,
    records: Uint8Array,
  ): WriteOutcome | null {
    const { id, epoch } = change
    const head: Head = heads.get(id) ?? { revision: 0, epoch: 0, tags: [] }
    if (epoch < head.epoch) return { type: 'Fenced', epoch: head.epoch }
    if (!('after' in change)) {
      heads.putSync(id, { ...head, epoch })
      return null
    }
    const { after, forgetUpTo, state } = change
    if (after !== head.revision) return { type: 'Conflict', revision: head.revision }
    let at = after
    for (const event of change.events) events.putSync([id, ++at], records.subarray(...event))
    if (state === null) states.removeSync(id)
    else if (state !== undefined) states.putSync(id, records.subarray(...state))
    if (forgetUpTo > 0) {
      const forgotten = [...events.getKeys({ start: [id, 0], end: [id, forgetUpTo + 1] })]
      for (const key of forgotten) events.removeSync(key)
    }
    const kept = state === null ? [] : change.tags
    for (const tag of head.tags) if (!kept.includes(tag)) tags.removeSync([tag, id])
    for (const tag of kept) if (!head.tags.includes(tag)) tags.putSync([tag, id], true)
    setDue(id, change.dueAt)
    heads.putSync(id, {
      revision: Math.max(at, after + 1),
      epoch,
      tags: kept,
      isKept: state !== null,
    })
    return null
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
      return commits.map(({ changes, records }) =>
        (JSON.parse(changes) as Change[]).map((change) => apply(change, records)),
      )
    }
    let replies: readonly Committed[]
    try {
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
  // A commit is on disk when it returns. Otherwise a full disk causes unhandled rejections inside `lmdb`.
  overlappingSync: false,
  eventTurnBatching: false,
} as const
