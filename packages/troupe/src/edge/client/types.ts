import type { Crdt, GCounter } from '@troupe/crdt'
import type { AnyKey, Key } from '@troupe/replicator/keys'
import type { EdgeError } from '../errors.ts'
import type { EdgeStorage } from './storage.ts'

/** Options of `openEdge`. */
export interface OpenEdgeOptions {
  /** The storage: an IndexedDB database name (browsers), a folder path (Node.js), or your own `EdgeStorage`. */
  readonly storage: string | EdgeStorage
  /**
   * The token for the app's `edge.authorize`, or a function that returns the current one. The client polls the function,
   * and connects again when the token changes.
   */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>) | undefined
  /** The minimum interval between uploads, except during `whenSynced`. Default 100. */
  readonly syncIntervalMs?: number | undefined
  /** Stays offline until `connect()`. Default false. */
  readonly offline?: boolean | undefined
  /**
   * Receives background errors, such as nodes' refusals, storage failures and listener errors. Default `console.error`.
   */
  readonly onError?: ((error: unknown) => void) | undefined
}

/**
 * A replica's sync status. `synced` means that a majority of nodes has stored this replica's updates, and its
 * subscriptions have caught up.
 */
export type EdgeStatus = 'offline' | 'syncing' | 'synced'

/** The timeout and abort signal of a wait. */
export interface EdgeWaitOptions {
  /** Rejects with EDGE_TIMED_OUT after this time. Default 30,000. */
  readonly timeoutMs?: number | undefined
  /** Aborts the wait, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** A replica outside the cluster. It reads and updates locally, and syncs while it has a connection. */
export interface Edge extends AsyncDisposable {
  /**
   * The id under which this replica's counts are stored. It changes if, for example, the storage is cleared or copied.
   */
  readonly replicaId: string
  /** The current sync status. */
  readonly status: EdgeStatus
  /** Why the replica is offline or cannot sync, if known. */
  readonly error: EdgeError | undefined
  /**
   * Returns a key's local value, including this client's stored updates. Throws NOT_SUBSCRIBED without a subscription.
   */
  read<T extends Crdt, View>(key: Key<T, View>): View | undefined
  /** Changes a GCounter or PNCounter, which need not be subscribed. Resolves when the local storage has the change. */
  update<T extends GCounter, View>(
    key: Key<T, View>,
    modify: (counter: Pick<T, keyof T & ('increment' | 'decrement')>) => unknown,
  ): Promise<void>
  /**
   * Keeps a key up to date. Calls `listener` at once if there is a value, and with each new value. Calls `onDeleted`
   * when the value is gone, because the key was deleted or is now forbidden. Returns the function that unsubscribes.
   */
  subscribe<T extends Crdt, View>(
    key: Key<T, View>,
    listener?: (change: { readonly name: string; readonly value: View }) => unknown,
    options?: { readonly onDeleted?: (name: string) => void },
  ): () => void
  /**
   * Subscribes to a key, and resolves with the first local value that reaches `threshold`. The threshold is a
   * predicate, or a CRDT state that the value must include.
   */
  whenReached<T extends Crdt, View>(
    key: Key<T, View>,
    threshold: NoInfer<View> | ((value: View) => boolean),
    options?: EdgeWaitOptions,
  ): Promise<View>
  /**
   * Resolves when the updates and subscriptions made before this call are synced. Rejects if, for example, a node
   * refuses one.
   */
  whenSynced(options?: EdgeWaitOptions): Promise<void>
  /**
   * Calls `listener` immediately and whenever `status` or `error` changes. While offline, only changes of `error.code`
   * count, and they are delayed by up to 15 s. Returns the unsubscribe function.
   */
  onStatus(listener: (status: EdgeStatus) => unknown): () => void
  /** Returns the sum of this client's unsynced increments and decrements of a key. Both count as positive. */
  unsynced(key: AnyKey): number
  /** Drops a key's unsynced updates. Use it when the cluster refuses them. */
  discard(key: AnyKey): Promise<void>
  /** Connects now, without waiting for the backoff. */
  connect(): void
  /** Stays offline until `connect()`. */
  disconnect(): void
  /** Disconnects and releases the storage. Unsynced updates stay there for the next `openEdge`. */
  close(): Promise<void>
}
