import type { EdgeStorage } from './storage.ts'

/** Opens an edge storage that tabs share. IndexedDB serializes their read-write transactions. */
export function indexedDbStorage(name: string): EdgeStorage {
  const fullName = `troupe-edge:${name}`
  const tabs = new BroadcastChannel(fullName)
  let database: Database | undefined

  const open = (): Promise<Database> =>
    new Promise((resolve, reject) => {
      const request = indexedDB.open(fullName)
      request.addEventListener('upgradeneeded', () => request.result.createObjectStore(STORE))
      request.addEventListener('error', () => reject(request.error))
      request.addEventListener('success', () => {
        // Close on `versionchange`, or this connection would block the database's deletion.
        request.result.addEventListener('versionchange', () => request.result.close())
        resolve(request.result)
      })
    })

  const transact = (
    opened: Database,
    ...[record, change]: Parameters<EdgeStorage['update']>
  ): Promise<void> => {
    const transaction = opened.transaction(STORE, 'readwrite', { durability: 'strict' })
    return new Promise((resolve, reject) => {
      const store = transaction.objectStore(STORE)
      const request = store.get(record)
      let changed: Uint8Array | undefined
      request.addEventListener('success', () => {
        try {
          changed = change(request.result)
          if (changed) store.put(changed, record)
        } catch (error) {
          reject(error)
          transaction.abort()
        }
      })
      transaction.addEventListener('abort', () => reject(transaction.error))
      transaction.addEventListener('complete', () => {
        resolve()
        if (changed && record === 'counts') tabs.postMessage(record)
      })
    })
  }

  return {
    async update(record, change) {
      try {
        if (database) return transact(database, record, change)
      } catch {
        // Clearing the site's data closes the connection, so reopen it below.
      }
      return transact((database = await open()), record, change)
    },
    watch(listener) {
      tabs.onmessage = listener
    },
    close() {
      tabs.close()
      database?.close()
    },
  }
}

const STORE = 'records'

// The parts of IndexedDB used here. Importing TypeScript's DOM library instead would change the whole package's
// globals.
declare const indexedDB: { open(name: string): Request<Database> }

interface Request<T> extends EventTarget {
  readonly result: T
  readonly error: unknown
}

interface Database extends EventTarget {
  createObjectStore(name: string): unknown
  transaction(store: string, mode: 'readwrite', options: { durability: 'strict' }): Transaction
  close(): void
}

interface Transaction extends EventTarget {
  readonly error: unknown
  objectStore(name: string): {
    get(key: string): Request<Uint8Array | undefined>
    put(value: Uint8Array, key: string): unknown
  }
  abort(): void
}
