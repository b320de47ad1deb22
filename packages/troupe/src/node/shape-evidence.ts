/** The bounded reads with which a start checks a release against the stored data. */
import type { PersistenceStore, Stored } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import type { CrashGuard } from '../crash-guard/guard.ts'
import { migrationOf } from '../entity/upgrade.ts'
import { inEra, startingWith, textOf } from '../record/data/layout.ts'
import { isLastPage } from '../record/data/merged-rows.ts'
import { rootOf, STATE, stepsOf, valueAt } from '../record/paths.ts'
import { decodeRecordAndState, qualified } from '../record/record.ts'
import { SAMPLE_BYTES, SAMPLE_MAX, type Sample, type Sampled, sampled } from '../shape/sample.ts'
import { HISTORY_NAME } from '../shape/history.ts'
import { OWN_PREFIX } from '../store/own-record.ts'
import { decode } from '../values.ts'
import { DUE_TAG } from '../record/tags.ts'
import { storedWork } from './work-reader.ts'

export async function hasEntities(store: PersistenceStore, type: string): Promise<boolean> {
  return (await store.ids({ tag: type, limit: 1 })).length > 0
}

/** Reads a type's first entities. One whose migration has ended a node before is not tried. */
export async function readSample(
  store: PersistenceStore,
  definition: Definition,
  guard: CrashGuard,
): Promise<Sample> {
  const ids = await store.ids({ tag: definition.name, limit: SAMPLE_MAX })
  const use = async (id: string, state: Stored | undefined): Promise<Sampled> => {
    const execution = migrationOf(definition, id)
    if (state === undefined) return { version: undefined }
    if ((await guard.blame(execution)) !== undefined) return { version: state.version }
    return { ...sampled(id, state), guarded: (code) => guard.run(execution, code) }
  }
  const execution = migrationOf(definition, qualified(definition.name, '(made up)'))
  return {
    entities: await readEach(store, ids, use, SAMPLE_BYTES),
    blame: (await guard.blame(execution))?.reason,
    guarded: (code) => guard.run(execution, code),
  }
}

/** Returns `TYPE KIND NAME` for the work that is due first, and for that of the first entities of `types`. */
export async function readPendingWork(
  store: PersistenceStore,
  types: ReadonlySet<string>,
): Promise<ReadonlySet<string>> {
  const query = { until: Number.MAX_SAFE_INTEGER, tag: DUE_TAG, limit: DUE_MAX }
  const due = (await store.due?.(query))?.map(({ id }) => id) ?? (await store.ids(query))
  const ids = new Set(due.slice(0, SAMPLE_MAX))
  for (const type of types) {
    const own = due.filter((id) => id.startsWith(qualified(type, ''))).slice(0, SAMPLE_MAX)
    // A full list leaves out the work that is due later.
    const first = due.length < DUE_MAX ? [] : await store.ids({ tag: type, limit: SAMPLE_MAX })
    for (const id of [...own, ...first]) ids.add(id)
  }
  const firstPages: Parameters<typeof storedWork>[0] = {
    rowRange: async (id, range) =>
      range.from.endsWith('\0') ? [] : ((await store.rows?.range(id, range)) ?? []),
  }
  const found = await readEach(store, [...ids], async (id, state) => {
    const items = state ? (await storedWork(firstPages, { id, dueAt: 0 }, state, 0)).items : []
    const names = items.map(
      ({ type, kind, name, key }) =>
        `${kind === 'send' ? key.split('/')[0] : type} ${kind} ${name}`,
    )
    return [...new Set(names)]
  })
  return new Set(found.flat())
}

/** Returns false only if no stored value has the field at `path`, or no entity has that collection or stream. */
export async function mayBeStored(
  store: PersistenceStore,
  type: string,
  path: string,
): Promise<boolean> {
  const ids = await store.ids({ tag: type, limit: SAMPLE_MAX })
  if (ids.length === SAMPLE_MAX) return true
  const [root, steps] = [rootOf(path), stepsOf(path)]
  const has = async (id: string, { bytes }: Stored): Promise<boolean> => {
    const { record, value } = decodeRecordAndState(bytes, id)
    if (root === STATE) return valueAt(value, steps) !== undefined
    if (record.data?.era === undefined) return false
    const range = {
      ...inEra(record.data.era, startingWith(`${root}/`)),
      limit: SAMPLE_MAX,
      bytesMax: ROWS_BYTES,
    }
    const page = (await store.rows?.range(id, range)) ?? []
    const values = page.map((row) => decode(textOf(row.bytes)))
    const rows = root.startsWith('s/') ? values.map((entry) => (entry as unknown[])[1]) : values
    return !isLastPage(page, range) || rows.some((row) => valueAt(row, steps) !== undefined)
  }
  const found = await readEach(
    store,
    ids,
    async (id, state) => !state || (await has(id, state).catch(() => true)),
  )
  return found.includes(true)
}

/** Reads a few records at a time, so that large ones do not fill the heap. `use` gets no state of an unreadable one. */
async function readEach<T>(
  store: PersistenceStore,
  ids: readonly string[],
  use: (id: string, state: Stored | undefined) => Promise<T>,
  headBytes?: number,
): Promise<T[]> {
  const results: T[] = []
  const peek = async (id: string): Promise<Stored | undefined> =>
    (await store.peek?.(id, headBytes))?.state
  // A wrapped store may reject a damaged record. But if it rejects another one too, it is down, and nothing is known.
  const peekAgain = async (id: string): Promise<Stored | undefined> => {
    await peek(OWN_PREFIX + HISTORY_NAME)
    return await peek(id).catch(() => undefined)
  }
  for (let i = 0; i < ids.length; i += READS_MAX) {
    const read = async (id: string): Promise<T> =>
      await use(id, await peek(id).catch(() => peekAgain(id)))
    results.push(...(await Promise.all(ids.slice(i, i + READS_MAX).map(read))))
  }
  return results
}

const ROWS_BYTES = 256 * 1_024
const DUE_MAX = 10_000
const READS_MAX = 16
