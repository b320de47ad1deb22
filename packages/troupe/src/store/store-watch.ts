import type { ActorSystem } from '@troupe/actor'
import { SharedStore } from '@troupe/cluster/spi'
import type { PersistenceStore, Write, WriteOutcome } from '@troupe/persistence'
import type { SlotStore } from '@troupe/replicator/spi'
import { Timers } from '../timers.ts'
import { notOpened, withMethods } from './open-store.ts'
import { type Records, ROSTER, type StoredRecord, TIMELINE } from './coordination/records.ts'

interface Options {
  /**
   * Whether the store decides the cluster's membership. If so, the watched record is the member list (`ROSTER`), which
   * the node reads through `StoreWatch`. Otherwise `StoreWatch` polls the `TIMELINE` record.
   */
  readonly isArbiter: boolean
  readonly isFolder: boolean
}

/**
 * Stops the cluster if its store is restored to an earlier state. It watches one record whose version keeps rising, so
 * a lower version proves a restore. A restore causes errors or delays. So after a failed load, write or access to the
 * record, loads and writes wait until the record is read again. They also wait if the last read is over a second old.
 */
export class StoreWatch {
  readonly #records: Records
  readonly #options: Options
  readonly #name: string
  readonly #uid: string
  readonly #shared: SharedStore
  readonly #timers: Timers
  #version = 0
  #trustedUntil = -Infinity
  /**
   * Counts signs of a restore: failed store calls and unexpectedly low revisions. If the count rises during a `read`,
   * that read cannot rule out a restore.
   */
  #failures = 0
  /** The pending restore check, which loads and writes wait for. */
  #checking: Promise<void> | undefined
  /** Whether data was written since `#poll` last tried to raise the record's version. */
  #hasWritten = false
  #advancedAt = -Infinity
  #isStopped = false

  constructor(system: ActorSystem, records: Records, options: Options) {
    this.#records = records
    this.#options = options
    this.#name = options.isArbiter ? ROSTER : TIMELINE
    this.#uid = system.uid
    this.#shared = SharedStore.get(system)
    this.#timers = new Timers(system)
  }

  /**
   * Starts watching; call before the node joins. A copied store has the same `identity` as its original. So unless
   * `isArbiter` is set, a joining node with this `identity` must prove that it uses this very store (see `#announce`).
   */
  async start(identity = ''): Promise<void> {
    const { isArbiter, isFolder } = this.#options
    if (!isArbiter) {
      await this.#announce().catch((cause: unknown) => {
        throw notOpened(this.#records.place, cause)
      })
      const hasSeen = async (uid: string): Promise<boolean> =>
        uidsOf(await this.read()).includes(uid)
      this.#shared.proof = { identity, hasSeen }
    }
    // A PostgreSQL arbiter needs no polling, because node lease renewals raise the roster's version.
    if (!isArbiter || isFolder) this.#pollLater()
  }

  /** Call before closing the records. */
  stop(): void {
    this.#isStopped = true
  }

  async read(): Promise<StoredRecord | undefined> {
    this.#throwIfWentBack()
    const [known, failures, startedAt] = [this.#version, this.#failures, this.#timers.elapsed()]
    const record = await this.#records.read(this.#name).catch(this.#failed)
    const version = record?.version ?? 0
    if (version < known)
      this.#shared.onRollback(`the ${this.#name} was at version ${known}, and is now at ${version}`)
    this.#throwIfWentBack()
    this.#version = Math.max(this.#version, version)
    if (failures === this.#failures)
      this.#trustedUntil = Math.max(this.#trustedUntil, startedAt + TRUST_MS)
    return record
  }

  async swap(version: number, value: string): Promise<boolean> {
    this.#throwIfWentBack()
    const isStored = await this.#records.swap(this.#name, version, value).catch(this.#failed)
    if (isStored) this.#version = Math.max(this.#version, version + 1)
    return isStored
  }

  guardStore(store: PersistenceStore): PersistenceStore {
    return withMethods(store, {
      load: (...args) => this.#whenTrusted(() => store.load(...args).catch(this.#failed)),
      write: (write) =>
        this.#whenTrusted(() =>
          store.write(write).then((outcome) => this.#written(store, write, outcome), this.#failed),
        ),
    })
  }

  guardKeys(store: SlotStore): SlotStore {
    return {
      load: () => store.load(),
      write: (changes) =>
        this.#whenTrusted(() =>
          store.write(changes).then(() => void (this.#hasWritten = true), this.#failed),
        ),
      close: () => store.close(),
      troupeSlots: store.troupeSlots,
    }
  }

  #whenTrusted<T>(call: () => Promise<T>): Promise<T> {
    const isTrusted = this.#isStopped || this.#timers.elapsed() < this.#trustedUntil
    // Wait for a pending restore check even if `isTrusted`, so that this call cannot overtake waiting calls.
    if (isTrusted && this.#checking === undefined && this.#shared.stopReason === undefined)
      return call()
    return (this.#checking ?? this.#hold(this.#check())).then(call)
  }

  #hold(check: Promise<unknown>): Promise<void> {
    const checking = (this.#checking = check.then(() => this.#throwIfWentBack()))
    const reopen = (): void => {
      if (this.#checking === checking) this.#checking = undefined
    }
    checking.then(reopen, reopen)
    return checking
  }

  async #check(): Promise<void> {
    const failures = this.#failures
    await this.read()
    if (failures !== this.#failures) await this.read()
  }

  #written(
    store: PersistenceStore,
    write: Write,
    outcome: WriteOutcome,
  ): WriteOutcome | Promise<WriteOutcome> {
    if (outcome.type === 'Written') this.#hasWritten = true
    if (outcome.type !== 'Conflict' || outcome.revision >= write.after) return outcome
    this.#distrust()
    const { id, after, fence } = write
    // The stored revision is lower than the write expected, which suggests a restore. Two cases prove nothing. Without
    // a `fence`, the expected revision may never have been stored. At revision 0, the entity may have been removed.
    if (fence === undefined || outcome.revision === 0 || store.peek === undefined) return outcome
    const examined = store.peek(id).then(({ revision, generation }) => {
      // A higher `generation` means that the entity was erased and recreated, which explains the low revision.
      if (revision > 0 && generation <= fence.generation)
        this.#shared.onRollback(`${id} was at revision ${after}, and is now at ${outcome.revision}`)
    })
    const settled = examined.catch(() => {})
    void this.#hold(Promise.all([this.#checking, settled]).then(() => this.#check()))
    return settled.then(() => outcome)
  }

  readonly #failed = (error: unknown): never => {
    this.#distrust()
    throw error
  }

  #distrust(): void {
    this.#failures++
    this.#trustedUntil = -Infinity
  }

  #throwIfWentBack(): void {
    if (this.#shared.stopReason !== undefined) throw new Error(this.#shared.stopReason)
  }

  /**
   * Adds this node's uid to the watched record. Members read that record to confirm that this node uses their store.
   */
  async #announce(): Promise<void> {
    for (let attempt = 0; attempt < ANNOUNCED_MAX; attempt++) {
      const record = await this.read()
      const uids = [...uidsOf(record), this.#uid].slice(-ANNOUNCED_MAX)
      if (await this.swap(record?.version ?? 0, uids.join(' '))) return
    }
    throw new Error('too many nodes are starting at once; try again')
  }

  #pollLater(): void {
    const poll = (): void =>
      // Ignore failures: the node already reports an unavailable store.
      void this.#poll()
        .catch(() => {})
        .then(() => this.#pollLater())
    if (!this.#isStopped) this.#timers.after(POLL_MS, poll, undefined, 'Postpone')
  }

  async #poll(): Promise<void> {
    const { isArbiter, isFolder } = this.#options
    const now = this.#timers.elapsed()
    const isDue = now - this.#advancedAt >= (isFolder ? ADVANCE_FOLDER_MS : ADVANCE_MS)
    const advances = this.#hasWritten && isDue
    if (isArbiter && !advances) return
    const record = await this.read()
    if (record === undefined || !advances) return
    this.#hasWritten = false
    this.#advancedAt = now
    // Rewrite the same value to raise the version. Losing a race needs no retry, because the winner has raised it.
    await this.swap(record.version, record.value).catch(() => (this.#hasWritten = true))
  }
}

function uidsOf(record: StoredRecord | undefined): readonly string[] {
  return record?.value.split(' ') ?? []
}

const POLL_MS = 500
const TRUST_MS = 2 * POLL_MS
const ADVANCE_MS = 1_000
/**
 * How long `#poll` waits between version increments in a folder store. It exceeds `ADVANCE_MS`, because each increment
 * costs two disk flushes.
 */
const ADVANCE_FOLDER_MS = 5_000
/** The most node uids in the watched record, and the most attempts to add one. */
const ANNOUNCED_MAX = 500
