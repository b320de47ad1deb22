/**
 * Checks that a custom store's `rows` and `write` address the same records, since a wrapper may rewrite ids in only one
 * of them.
 */
import { nodePlatform, type Platform, type Random } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { timerTask } from '@troupe/actor/spi'
import type { PersistenceStore, RowStore } from '@troupe/persistence'

export interface ProbedStore extends PersistenceStore {
  readonly rowProbe?:
    | { readonly type: 'Passed' | 'Failed' }
    | { readonly type: 'Inconclusive'; readonly reason: string }
}

/** Tests a custom store by writing, reading and removing one row. Returns the properties to override in `store`. */
export async function probeRows(
  store: ProbedStore,
  platform?: Platform,
): Promise<Partial<ProbedStore>> {
  if (store.rowProbe?.type !== undefined || typeof store.rows?.expiring !== 'function') return {}
  if (isBuiltIn(store)) return PASSED
  const { timers, random } = platform ?? nodePlatform()
  let fail: (error: Error) => void
  const timeout = new Promise<never>((_, reject) => (fail = reject))
  const timer = timerTask(() => fail(new Error(`no reply within ${PROBE_MS} ms`)))
  timers.start(timer, PROBE_MS)
  const { rows } = store
  const attempt = (): Promise<Partial<ProbedStore>> => probe(store, rows, newId(random))
  try {
    return await Promise.race([attempt().catch(attempt).catch(attempt), timeout])
  } catch (error) {
    // An error is inconclusive, because a correct store may reject the probe's id.
    return { rowProbe: { type: 'Inconclusive', reason: reasonOf(error) } }
  } finally {
    timers.cancel(timer)
  }
}

async function probe(
  store: PersistenceStore,
  rows: RowStore,
  id: string,
): Promise<Partial<ProbedStore>> {
  const loaded = await store.load(id, 1, { group: NAME, claimsId: true })
  const fence = { group: NAME, generation: (loaded.type === 'Loaded' && loaded.generation) || 0 }
  const write = { id, epoch: 1, events: [], forgetUpTo: 0, tags: [], fence }
  const bytes = new TextEncoder().encode('{"troupe":1}')
  const row = { type: 'Put', key: NAME, bytes: bytes.slice() } as const
  const state = { bytes, version: 1 }
  try {
    const { type } = await store.write({ ...write, after: 0, state, rows: [row], expiresAt: 1 })
    if (type !== 'Written') throw new Error(`the outcome of a write was ${type}`)
    if ((await rows.get(id, [NAME]))[0] !== undefined) return PASSED
    const canPeek = (await store.peek?.(id))?.revision === 1
    return {
      rowProbe: { type: 'Failed' },
      rows: await existingRows(rows, id),
      ...(!canPeek && { peek: undefined as never }),
    }
  } finally {
    await store.write({ ...write, after: 1, state: null, removes: true }).catch(() => {})
  }
}

/**
 * A custom store may add a prefix or suffix to ids in `write`, but not in `rows`. Finds the prefix and suffix in the
 * stored form of `probeId`, and wraps `rows` to add them.
 */
async function existingRows(rows: RowStore, probeId: string): Promise<RowStore> {
  const listed = await rows.expiring({ until: 1, limit: 1_000 })
  const [prefix = '', suffix = ''] =
    listed.find(({ id }) => id.includes(probeId))?.id.split(probeId) ?? []
  return {
    get: (id, keys) => rows.get(prefix + id + suffix, keys),
    range: (id, range) => rows.range(prefix + id + suffix, range),
    expiring: async () => [],
  }
}

/** `troupe-probe|UUID` is the id format documented for custom stores. */
function newId(random: Random): string {
  const hex = Buffer.from(random.bytes(16)).toString('hex')
  return `${NAME}|${hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-')}`
}

/** Recognizes built-in stores by class name, because importing them would load their drivers. */
function isBuiltIn(store: PersistenceStore): boolean {
  const type = store.constructor as { name: string; prototype?: PersistenceStore } | undefined
  return (
    /^(Memory|Lmdb|Postgres)Store$/.test(type?.name ?? '') && store.write === type?.prototype?.write
  )
}

const NAME = 'troupe-probe'
const PASSED = { rowProbe: { type: 'Passed' } } as const
const PROBE_MS = 3_000
