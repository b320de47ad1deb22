import type { Entry } from '../replica-table.ts'
import { type ChangedNames, changedNames, type NameIn } from './changed-names.ts'

/** An internal change notification for one key. */
export interface Heard {
  readonly name: string
  readonly entry: Entry
  /** The entries changed since the last notification. */
  readonly changed: ChangedNames
}

/** A listener. If it is async, a rejection is handled like an exception. */
export type Hear = (heard: Heard) => unknown

/**
 * Tracks listeners by key and prefix. Each is notified once per turn and key, with all changes combined.
 *
 * Finding prefix listeners takes one lookup per distinct prefix length, regardless of the number of keys or listeners.
 */
export class Subscriptions {
  /** True while a listener is called with the stored value of a key that is not restored yet. */
  isPreviewing = false
  /** The functions that subscribe again after `endAll`, for listeners that run no code of the app. */
  readonly kept: Set<() => void> = new Set()
  readonly #byName = new Map<string, Set<Hear>>()
  readonly #byPrefix = new Map<string, Set<Hear>>()
  /** How many prefixes of each length are in use. */
  readonly #lengths = new Map<number, number>()
  readonly #onError: (error: unknown) => void
  #changed = new Map<Entry, number>()
  /** Stored values shown to listeners before `Recovery` has restored their keys. */
  readonly #previews = new Map<string, Entry>()

  /** `onError` receives a listener's exception. Other listeners are unaffected. */
  constructor(onError: (error: unknown) => void) {
    this.#onError = onError
  }

  /** Returns a function that unsubscribes. */
  subscribe(name: string, hear: Hear): () => void {
    return add(this.#byName, name, hear)
  }

  subscribePrefix(prefix: string, hear: Hear): () => void {
    const { length } = prefix
    if (!this.#byPrefix.has(prefix)) this.#lengths.set(length, (this.#lengths.get(length) ?? 0) + 1)
    const remove = add(this.#byPrefix, prefix, hear)
    return () => {
      if (!this.#byPrefix.has(prefix)) return
      remove()
      if (this.#byPrefix.has(prefix)) return
      const left = (this.#lengths.get(length) ?? 0) - 1
      if (left === 0) this.#lengths.delete(length)
      else this.#lengths.set(length, left)
    }
  }

  /** Notifies the listeners of pending changes, and then ends all subscriptions but `kept`. New ones remain possible. */
  endAll(): void {
    this.flush()
    for (const all of [this.#byName, this.#byPrefix, this.#lengths]) all.clear()
    for (const subscribe of this.kept) subscribe()
  }

  /** Yields each subscription's name or prefix. */
  *names(): Generator<string> {
    for (const [name, listeners] of [...this.#byName, ...this.#byPrefix])
      yield* Array.from(listeners, () => name)
  }

  get previews(): Iterable<Entry> {
    return this.#previews.values()
  }

  /** Shows a key's stored value to its listeners once, without restoring it. */
  preview(name: string, load: () => Entry | undefined): void {
    const listeners = this.#previews.has(name) ? [] : this.#listenersOf(name)
    const entry = listeners.length > 0 ? load() : undefined
    if (entry === undefined) return
    this.#previews.set(name, entry)
    for (const hear of listeners) this.tell(hear, heardOf(entry, 0))
  }

  /**
   * Forgets the stored values shown to listeners during recovery, and reports the keys that were not restored as
   * expired.
   */
  endPreviews(isInTable: (name: string) => boolean): void {
    if (this.#previews.size > 0) this.flush()
    for (const [name, entry] of this.#previews) {
      this.#previews.delete(name)
      if (isInTable(name)) continue
      entry.delete('Expired')
      for (const hear of this.#listenersOf(name)) this.tell(hear, heardOf(entry, 0))
    }
  }

  /** Whether the key has a listener, including a threshold read. */
  isHeard(name: string): boolean {
    return this.#listenersOf(name).length > 0
  }

  /** Queues a notification of the changes after `since`. Returns false if there are no subscriptions at all. */
  changed(entry: Entry, since: number): boolean {
    if (this.#byName.size === 0 && this.#byPrefix.size === 0) {
      entry.value?.nameRemovalsSince?.(Infinity)
      return false
    }
    if (!this.#changed.has(entry)) this.#changed.set(entry, since)
    return true
  }

  /** Notifies listeners of the changes since the last flush. */
  flush(): void {
    if (this.#changed.size === 0) return
    const changed = this.#changed
    this.#changed = new Map()
    for (const [entry, since] of changed) {
      const preview = this.#previews.get(entry.name)
      if (preview !== undefined) this.#previews.delete(entry.name)
      const listeners = this.#listenersOf(entry.name)
      if (listeners.length === 0) {
        entry.value?.nameRemovalsSince?.(Infinity)
        continue
      }
      const heard = heardOf(entry, since, preview)
      for (const hear of listeners) this.tell(hear, heard)
    }
  }

  /** Calls one listener, and makes the value track removals for the next notification. */
  tell(hear: Hear, heard: Heard): void {
    const { entry } = heard
    entry.value?.nameRemovalsSince?.(this.#changed.get(entry) ?? entry.changes)
    const wasPreviewing = this.isPreviewing
    this.isPreviewing ||= this.#previews.size > 0 && this.#previews.get(entry.name) === entry
    try {
      const done = hear(heard)
      if (done instanceof Promise) done.catch(this.#onError)
    } catch (error) {
      this.#onError(error)
    } finally {
      this.isPreviewing = wasPreviewing
    }
  }

  #listenersOf(name: string): readonly Hear[] {
    const listeners = [...(this.#byName.get(name) ?? [])]
    for (const length of this.#lengths.keys()) {
      if (length <= name.length)
        listeners.push(...(this.#byPrefix.get(name.slice(0, length)) ?? []))
    }
    return listeners
  }
}

export function heardOf(entry: Entry, since: number, preview?: Entry): Heard {
  return { name: entry.name, entry, changed: changedNames(entry.value, since, preview?.value) }
}

function add(all: Map<string, Set<Hear>>, name: string, hear: Hear): () => void {
  const listeners = all.get(name)
  if (listeners === undefined) all.set(name, new Set([hear]))
  else listeners.add(hear)
  return () => {
    const left = all.get(name)
    left?.delete(hear)
    if (left?.size === 0) all.delete(name)
  }
}

/** A notification for one key, delivered once per turn in which it changed. */
export interface Change<View> {
  /** The name of the key. */
  readonly name: string
  /** The replica itself, not a copy. */
  readonly value: View
  /** Names of the entries that changed: keys of a map, elements of a set, replicas of a counter. */
  readonly changed: ChangedNames<NameIn<View>>
}

/** Optional callbacks of a subscription. */
export interface ListenerOptions {
  /** Called when a key is deleted or expires. */
  readonly onDeleted?: (name: string) => void
}

/** Adapts an application's listener to the internal `Hear` signature. */
export function hearing<View>(
  listener: (change: Change<View>) => unknown,
  { onDeleted }: ListenerOptions,
): Hear {
  return ({ name, entry, changed }): unknown =>
    entry.value === undefined
      ? onDeleted?.(name)
      : listener({
          name,
          value: entry.value as unknown as View,
          changed: changed as ChangedNames<NameIn<View>>,
        })
}
