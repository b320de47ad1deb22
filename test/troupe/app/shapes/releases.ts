/** Releases of an app with one type, whose state and rows a test sets and reads freely. */
import { defineApp, entity } from 'troupe'
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { complaints } from '../watched-store.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- each release has other fields
export type Any = any

export function release(state: Any, parts: Any = {}, more: object = {}) {
  const wallet = entity(parts.name ?? 'wallet', {
    ...Object.fromEntries(Object.entries(parts).filter(([key]) => key !== 'name')),
    state,
    methods: {
      set: (self: Any, fields: object) => void Object.assign(self.state, fields),
      replace: (self: Any, next: Any) => void (self.state = next),
      put: (self: Any, name: string, row: Any) => self.collection(name).set('a', row),
      row: (self: Any, name: string): Any => self.collection(name).get('a'),
      append: (self: Any, name: string, entry: Any) => void self.append(name, entry),
      ...parts.methods,
    },
    queries: { get: (self: Any): Any => self.state },
  })
  return defineApp({ name: 'shop', entities: { wallet }, ...more }) as Any
}

/** Starts without the test kit's own checks, so that a test sees what production does. */
export function run(app: Any, options: object = {}): Promise<Any> {
  return testApp(app, { logger: complaints().logger, strict: false, nodes: 1, ...options })
}

/** Resolves with the message of the refusal, or with undefined once the release is deployed. */
export function refusalOf(t: Any, app: Any, options?: object): Promise<string | undefined> {
  return t.deploy(app, options).then(
    () => undefined,
    (error: Any) => (error.code === 'START_FAILED' ? error.message : Promise.reject(error)),
  )
}

/** Returns a store that several test apps can use, with these records of wallets in version 1. */
export async function storeWith(records: Record<string, unknown> = {}): Promise<PersistenceStore> {
  const store = Object.assign(memoryStore(), { close: async () => {} })
  for (const [id, state] of Object.entries(records)) {
    const text =
      typeof state === 'string' ? state : JSON.stringify({ troupe: 1, absent: {}, state })
    const head = { id: `wallet|${id}`, epoch: 0, after: 0, forgetUpTo: 0, tags: ['wallet'] }
    await store.write({ ...head, events: [], state: { bytes: Buffer.from(text), version: 1 } })
  }
  return store
}

/** Starts a node of `app` in a cluster of its own, which fails in `setup`. */
export async function failInSetup(app: Any, store: PersistenceStore): Promise<void> {
  const setup = () => Promise.reject(new Error('a variable is missing'))
  const error = await run({ ...app, setup }, { store }).catch((thrown: Error) => thrown)
  if (!String(error).includes('a variable is missing')) throw error
}

export async function storedText(store: PersistenceStore, id: string): Promise<string> {
  return Buffer.from((await store.peek!(id)).state!.bytes).toString()
}
