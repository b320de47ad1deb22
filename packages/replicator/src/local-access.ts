import type { Digest } from '@troupe/crdt'
import type { ReadConsistency, WriteConsistency } from './quorum/consistency.ts'
import type { Counters } from './counters.ts'
import { Derivations } from './dataflow/derivations.ts'
import { type AnySource, isDerived } from './dataflow/derived.ts'
import type { Dissemination } from './exchange/dissemination.ts'
import type { DurableKeys } from './durable/durable-keys.ts'
import { ReplicatorError } from './errors.ts'
import type { AnyKey } from './key.ts'
import type { MemberView } from './exchange/member-view.ts'
import type { PendingReads } from './quorum/pending-reads.ts'
import type { PendingWrites } from './quorum/pending-writes.ts'
import type { Entry, ReplicaTable } from './replica-table.ts'
import { type ReadResult, resultOf, type WriteResult } from './quorum/results.ts'
import { type Hear, heardOf, type Subscriptions } from './subscriptions.ts'

export interface LocalParts {
  readonly table: ReplicaTable
  readonly members: MemberView
  readonly subscriptions: Subscriptions
  readonly counters: Counters
  readonly dissemination: Dissemination
  readonly writes: PendingWrites
  readonly reads: PendingReads
  readonly durable: DurableKeys | undefined
}

export interface LocalHost {
  now(): number
  wallMs(): number
  /** A number in [0, bound). */
  below(bound: number): number
  /** Asks for the end of the turn, in which changes are sent. */
  soon(): void
  /** Somebody waits for what has to be sent. */
  hurry(): void
  /** A function of users threw. */
  functionFailed(error: unknown): void
}

/** What the code of this node does with replicated data: it finds, hears of, changes and deletes it. */
export class LocalAccess {
  readonly #parts: LocalParts
  readonly #host: LocalHost
  readonly #derivations: Derivations

  constructor(parts: LocalParts, host: LocalHost) {
    this.#parts = parts
    this.#host = host
    this.#derivations = new Derivations({
      find: (key) => this.find(key),
      subscriptions: parts.subscriptions,
      failed: (error) => host.functionFailed(error),
    })
  }

  /** What `source` is now: a key's entry, or what follows from several. */
  look(source: AnySource): Entry | undefined {
    return isDerived(source) ? this.#derivations.find(source) : this.find(source)
  }

  /**
   * The entry of `key`, for readers. KEY_HAS_OTHER_TYPE is counted and thrown. Undefined: never heard of.
   */
  find(key: AnyKey): Entry | undefined {
    try {
      const entry = this.#parts.table.entryOf(key)
      if (entry !== undefined) entry.wasRead = true
      return entry
    } catch (error) {
      this.#parts.counters.refuse('OtherType')
      throw error
    }
  }

  /** Calls `hear` at once if there is a value or was one, and from then on whenever it changed. */
  hear(source: AnySource, hear: Hear): () => void {
    const end = isDerived(source)
      ? this.#derivations.hear(source, hear)
      : this.#hearKey(source, hear)
    // Somebody may have waited until there is a listener.
    this.#host.soon()
    return end
  }

  #hearKey(key: AnyKey, hear: Hear): () => void {
    const { typeName } = key.type
    const entry = this.find(key)
    const end = this.#parts.subscriptions.subscribe(key.name, (heard) => {
      const { type } = heard.entry
      return type === undefined || type.typeName === typeName ? hear(heard) : undefined
    })
    if (entry !== undefined) this.#parts.subscriptions.tell(hear, heardOf(entry, 0))
    return end
  }

  /** The same for all keys whose names begin with `prefix`, of whatever type. */
  hearPrefix(prefix: string, hear: Hear): () => void {
    const end = this.#parts.subscriptions.subscribePrefix(prefix, hear)
    for (const entry of Array.from(this.#parts.table.entries)) {
      if (entry.name.startsWith(prefix)) this.#parts.subscriptions.tell(hear, heardOf(entry, 0))
    }
    return end
  }

  /**
   * Applies a write at once; `done` is called once, possibly before this returns, unless KEY_HAS_OTHER_TYPE or
   * ASYNC_UPDATE is thrown.
   */
  update(
    key: AnyKey,
    modify: (value: never) => unknown,
    consistency: WriteConsistency,
    done: (result: WriteResult) => void,
  ): void {
    this.find(key)
    this.#parts.counters.updates++
    const { table, counters } = this.#parts
    const known = table.find(key.name)
    if (known === undefined && table.isFull) {
      counters.refuse('TooManyKeys')
      done({ type: 'Threw', cause: tooManyKeys(key.name, table.size) })
      return
    }
    const from = known?.changes ?? 0
    let returned: unknown
    let thrown: { readonly cause: unknown } | undefined
    try {
      const change = (value: never): unknown => (returned = modify(value))
      const outcome = this.#parts.table.update(key, change, this.#host.now())
      if (outcome.type === 'Deleted') {
        done({ type: 'Deleted' })
        return
      }
    } catch (cause) {
      thrown = { cause }
      // The reply says it too, and is easily ignored.
      this.#host.functionFailed(cause)
    }
    const entry = this.#parts.table.find(key.name)
    const hasChanged = entry !== undefined && entry.changes > from
    if (hasChanged) this.#written(entry, from)
    if (returned instanceof Promise) throw asyncUpdate(key.name)
    if (thrown !== undefined) done({ type: 'Threw', cause: thrown.cause })
    else if (entry === undefined) done({ type: 'Success' })
    else {
      // What it wanted may be here because somebody else wrote it, who has told nobody but this node. So a
      // write that changed nothing is on the others once all that is here is there.
      if (!hasChanged && consistency.type !== 'WriteLocal') this.#share(entry)
      this.#startWrite(entry, hasChanged ? from : 0, entry.changes, consistency, done)
    }
  }

  /** Deletes `key`, with everything that was written to it by now. */
  delete(key: AnyKey, consistency: WriteConsistency, done: (result: WriteResult) => void): void {
    this.find(key)
    const from = this.#parts.table.find(key.name)?.changes ?? 0
    const entry = this.#parts.table.delete(key.name, this.#host.now(), this.#host.wallMs())
    if (entry === undefined) {
      done({ type: 'Deleted' })
      return
    }
    this.#written(entry, from)
    this.#startWrite(entry, from, entry.changes, consistency, done)
  }

  /** Collects from others what they have of `key`; afterwards it is here. */
  read(key: AnyKey, consistency: ReadConsistency, done: (result: ReadResult) => void): void {
    const { name } = key
    const isDeleted = this.find(key)?.isDeleted === true
    if (consistency.type === 'ReadLocal' || isDeleted) {
      done({ type: 'Success' })
      return
    }
    const { others, needed } = this.#quorumFor(consistency)
    this.#parts.reads.start({
      name,
      others,
      needed,
      digest: () => this.#parts.table.find(name)?.digest ?? NO_CONTENT,
      timeoutMs: consistency.timeoutMs,
      done: (outcome) => done(resultOf(outcome)),
    })
  }

  #quorumFor(consistency: WriteConsistency | ReadConsistency): ReturnType<MemberView['quorumFor']> {
    const { members } = this.#parts
    return members.quorumFor(consistency, (bound) => this.#host.below(bound), this.#host.now())
  }

  #written(entry: Entry, from: number): void {
    this.#parts.dissemination.written(entry, from)
    this.#host.soon()
  }

  #share(entry: Entry): void {
    if (entry.toldUpTo === entry.changes) return
    this.#parts.dissemination.share(entry)
    this.#host.soon()
  }

  #startWrite(
    entry: Entry,
    from: number,
    upTo: number,
    consistency: WriteConsistency,
    done: (result: WriteResult) => void,
  ): void {
    // What the others say comes first, so that the disk has worked meanwhile.
    const doneHere = (result: WriteResult): void => {
      if (this.#parts.durable === undefined) done(result)
      else {
        this.#parts.durable.whenStored(entry, upTo, (isStored) =>
          done(isStored ? result : { type: 'StoreFailure' }),
        )
      }
    }
    if (consistency.type === 'WriteLocal') {
      doneHere({ type: 'Success' })
      return
    }
    const { others, needed } = this.#quorumFor(consistency)
    this.#parts.writes.start({
      entry,
      from,
      upTo,
      others,
      needed,
      timeoutMs: consistency.timeoutMs,
      done: (outcome) => doneHere(resultOf(outcome)),
    })
    this.#host.hurry()
  }
}

/** What it changes after its first `await` would be on this node alone, and nobody would notice. */
function asyncUpdate(name: string): ReplicatorError {
  return new ReplicatorError(
    'ASYNC_UPDATE',
    `the update callback for ${name} must be synchronous: it returned a promise, and later changes are not replicated. Await before calling update()`,
  )
}

function tooManyKeys(name: string, size: number): ReplicatorError {
  return new ReplicatorError(
    'TOO_MANY_KEYS',
    `${name} would exceed keysMax (${size}); put it into a map of an existing key, or raise the setting`,
  )
}

const NO_CONTENT: Digest = { high: 0, low: 0 }
