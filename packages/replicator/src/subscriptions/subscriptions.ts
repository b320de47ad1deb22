import type { Entry } from '../table/replica-table.ts'
import { type ChangedNames, changedNames, type NameIn } from './changed-names.ts'

/** An internal change notification for one key. */
export interface Notification {
  readonly name: string
  readonly entry: Entry
  /** The entries changed since the last notification. */
  readonly changed: ChangedNames
}

/** A listener. If it is async, a rejection is handled like an exception. */
export type Listener = (notification: Notification) => unknown

/**
 * Tracks listeners by key and prefix. Each is notified once per turn and key, with all changes combined.
 *
 * Finding prefix listeners takes one lookup per distinct prefix length, regardless of the number of keys or listeners.
 */
export class Subscriptions {
  /** True while a listener is called with the stored value of a key that is not restored yet. */
  isPreviewing = false
  /** The functions that subscribe again after `unsubscribeAll`, for listeners that run no code of the app. */
  readonly resubscribers: Set<() => void> = new Set()
  readonly #byName = new Map<string, Set<Listener>>()
  readonly #byPrefix = new Map<string, Set<Listener>>()
  /** How many prefixes of each length are in use. */
  readonly #prefixCountByLength = new Map<number, number>()
  readonly #onError: (error: unknown) => void
  #pendingChanges = new Map<Entry, number>()
  /** Stored values shown to listeners before `Recovery` has restored their keys. */
  readonly #previews = new Map<string, Entry>()

  /** `onError` receives a listener's exception. Other listeners are unaffected. */
  constructor(onError: (error: unknown) => void) {
    this.#onError = onError
  }

  /** Returns a function that unsubscribes. */
  subscribe(name: string, listener: Listener): () => void {
    return addListener(this.#byName, name, listener)
  }

  subscribePrefix(prefix: string, listener: Listener): () => void {
    const { length } = prefix
    if (!this.#byPrefix.has(prefix))
      this.#prefixCountByLength.set(length, (this.#prefixCountByLength.get(length) ?? 0) + 1)
    const remove = addListener(this.#byPrefix, prefix, listener)
    return () => {
      if (!this.#byPrefix.has(prefix)) return
      remove()
      if (this.#byPrefix.has(prefix)) return
      const left = (this.#prefixCountByLength.get(length) ?? 0) - 1
      if (left === 0) this.#prefixCountByLength.delete(length)
      else this.#prefixCountByLength.set(length, left)
    }
  }

  /** Notifies the listeners of pending changes, and then ends all subscriptions but `resubscribers`. New ones remain possible. */
  unsubscribeAll(): void {
    this.flush()
    for (const all of [this.#byName, this.#byPrefix, this.#prefixCountByLength]) all.clear()
    for (const subscribe of this.resubscribers) subscribe()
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
  showStoredValue(name: string, load: () => Entry | undefined): void {
    const listeners = this.#previews.has(name) ? [] : this.#listenersOf(name)
    const entry = listeners.length > 0 ? load() : undefined
    if (entry === undefined) return
    this.#previews.set(name, entry)
    for (const listener of listeners) this.notify(listener, notificationOf(entry, 0))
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
      for (const listener of this.#listenersOf(name))
        this.notify(listener, notificationOf(entry, 0))
    }
  }

  /** Whether the key has a listener, including a threshold read. */
  hasListeners(name: string): boolean {
    return this.#listenersOf(name).length > 0
  }

  /** Queues a notification of the changes after `since`. Returns false if there are no subscriptions at all. */
  entryChanged(entry: Entry, since: number): boolean {
    if (this.#byName.size === 0 && this.#byPrefix.size === 0) {
      entry.value?.nameRemovalsSince?.(Infinity)
      return false
    }
    if (!this.#pendingChanges.has(entry)) this.#pendingChanges.set(entry, since)
    return true
  }

  /** Notifies listeners of the changes since the last flush. */
  flush(): void {
    if (this.#pendingChanges.size === 0) return
    const changed = this.#pendingChanges
    this.#pendingChanges = new Map()
    for (const [entry, since] of changed) {
      const preview = this.#previews.get(entry.name)
      if (preview !== undefined) this.#previews.delete(entry.name)
      const listeners = this.#listenersOf(entry.name)
      if (listeners.length === 0) {
        entry.value?.nameRemovalsSince?.(Infinity)
        continue
      }
      const notification = notificationOf(entry, since, preview)
      for (const listener of listeners) this.notify(listener, notification)
    }
  }

  /** Calls one listener, and makes the value track removals for the next notification. */
  notify(listener: Listener, notification: Notification): void {
    const { entry } = notification
    entry.value?.nameRemovalsSince?.(this.#pendingChanges.get(entry) ?? entry.changes)
    const wasPreviewing = this.isPreviewing
    this.isPreviewing ||= this.#previews.size > 0 && this.#previews.get(entry.name) === entry
    try {
      const done = listener(notification)
      if (done instanceof Promise) done.catch(this.#onError)
    } catch (error) {
      this.#onError(error)
    } finally {
      this.isPreviewing = wasPreviewing
    }
  }

  #listenersOf(name: string): readonly Listener[] {
    const listeners = [...(this.#byName.get(name) ?? [])]
    for (const length of this.#prefixCountByLength.keys()) {
      if (length <= name.length)
        listeners.push(...(this.#byPrefix.get(name.slice(0, length)) ?? []))
    }
    return listeners
  }
}

export function notificationOf(entry: Entry, since: number, preview?: Entry): Notification {
  return { name: entry.name, entry, changed: changedNames(entry.value, since, preview?.value) }
}

function addListener(
  all: Map<string, Set<Listener>>,
  name: string,
  listener: Listener,
): () => void {
  const listeners = all.get(name)
  if (listeners === undefined) all.set(name, new Set([listener]))
  else listeners.add(listener)
  return () => {
    const left = all.get(name)
    left?.delete(listener)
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

/** Adapts an application's listener to the internal `Listener` signature. */
export function adaptListener<View>(
  listener: (change: Change<View>) => unknown,
  { onDeleted }: ListenerOptions,
): Listener {
  return ({ name, entry, changed }): unknown =>
    entry.value === undefined
      ? onDeleted?.(name)
      : listener({
          name,
          value: entry.value as unknown as View,
          changed: changed as ChangedNames<NameIn<View>>,
        })
}
