import { memoryStore, type Write } from 'troupe/persistence'
import { OWN_PREFIX } from '../../../packages/troupe/src/store/own-record.ts'
import type { ProbedStore } from '../../../packages/troupe/src/store/row-probe.ts'

export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
export const range = (count: number) => Array.from({ length: count }, (_, i) => i)

/** A logger that keeps the phrases of warnings and errors. */
export function complaints() {
  const phrases: string[] = []
  const keep = (_: unknown, phrase: string) => void phrases.push(phrase)
  const logger = { trace() {}, debug() {}, info() {}, warn: keep, error: keep, child: () => logger }
  return { logger, phrases }
}

/** A store in memory that counts its traffic, rows included. */
export function watchedStore(before: (write: Write) => unknown = () => {}) {
  const inner = memoryStore()
  const rows = inner.rows!
  const counts = { loads: 0, writes: 0, bytesWritten: 0, bytesRead: 0 }
  const sizeOf = (values: readonly unknown[]) =>
    values.reduce<number>((sum, value) => sum + (bytesOf(value)?.length ?? 0), 0)
  const read = <T extends readonly unknown[]>(values: T) => {
    counts.bytesRead += sizeOf(values)
    return values
  }
  const store: ProbedStore = {
    name: 'watched',
    // Keeps the probe's calls out of the counts.
    rowProbe: { type: 'Passed' },
    open: () => inner.open(),
    close: async () => {},
    ids: (query) => inner.ids(query),
    peek: (id) => inner.peek!(id),
    due: (query) => inner.due!(query),
    events: (...args) => inner.events(...args).then(read),
    async load(...args) {
      const loaded = await inner.load(...args)
      if (args[0].startsWith(OWN_PREFIX)) return loaded
      counts.loads++
      read([loaded.type === 'Loaded' && loaded.state])
      return loaded
    },
    async write(write) {
      if (write.id.startsWith(OWN_PREFIX)) return inner.write(write)
      counts.writes++
      counts.bytesWritten += sizeOf([write.state, ...write.events, ...(write.rows ?? [])])
      await before(write)
      return inner.write(write)
    },
    rows: {
      get: (...args) => rows.get(...args).then(read),
      range: (...args) => rows.range(...args).then(read),
      expiring: (query) => rows.expiring(query),
    },
  }
  /** Everything that the store holds for `TYPE|ID`. */
  async function contentOf(id: string) {
    let loaded = await inner.load(id, 0)
    if (loaded.type === 'Fenced') loaded = await inner.load(id, loaded.epoch)
    if (loaded.type === 'Fenced') throw new Error('the epoch has changed')
    const all = { from: '', to: '\u{10FFFF}', limit: 1e6, bytesMax: Infinity }
    const others = [...(await inner.events(id, 0, 1e6)), ...(await rows.range(id, all))]
    const textOf = (value: unknown) => Buffer.from(bytesOf(value) ?? []).toString()
    return {
      revision: loaded.revision,
      format: loaded.state && (JSON.parse(textOf(loaded.state)).troupe as number),
      others: others.length,
      text: [loaded.state, ...others].map(textOf).join(''),
    }
  }
  return { store, inner, counts, contentOf }
}

function bytesOf(value: unknown): Uint8Array | undefined {
  return value instanceof Uint8Array ? value : (value as { bytes?: Uint8Array } | null)?.bytes
}
