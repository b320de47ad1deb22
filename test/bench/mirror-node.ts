/** A node of `mirror.bench.ts`, in a process of its own. It runs the commands that its parent sends. */
import { setImmediate as turn } from 'node:timers/promises'
import { type AppNode, defineApp, entity, LWWMapKey, mirror, start } from 'troupe'
import { postgresPool } from '../processes/support/postgres-pool.ts'
import { logger } from './accounts.ts'
import { serveCommands } from './harness/command-process.ts'
import { verify } from './harness/measure.ts'
import { TurnMeter } from './harness/turn-meter.ts'

export type Commands = typeof commands
/** `lot` has a mirror unless the node starts without, and `plain` is the same type without one. */
export type TypeName = 'lot' | 'plain'
export type Source = 'mirror' | 'map' | 'query' | 'select'

type Lot = { title: string; cents: number; isOpen: boolean }
type Offer = Pick<Lot, 'title' | 'cents'>

const Offers = mirror('offers', ({ title, cents, isOpen }: Lot) =>
  isOpen ? { title, cents } : undefined,
)
const ByHand = LWWMapKey.create<string, Offer>('by-hand')
const typeOf = (name: TypeName, mirrors: (typeof Offers)[]) =>
  entity(name, {
    state: { title: '', cents: 0, isOpen: true },
    mirrors,
    methods: { bid: (self) => ++self.state.cents },
    queries: { offer: ({ state }) => ({ title: state.title, cents: state.cents }) },
  })
const appOf = (hasMirror: boolean) =>
  defineApp({
    name: 'lots',
    entities: { lot: typeOf('lot', hasMirror ? [Offers] : []), plain: typeOf('plain', []) },
  })

const [store, count] = [process.argv[2]!, Number(process.argv[3])]
const meter = new TurnMeter()
const pool = postgresPool(store)
let node: AppNode<ReturnType<typeof appOf>['entities']>
/** Steps through all entities, in an order that no cache follows. */
const indexAt = (step: number) => (step * 7_919) % count
let ids: string[] = []

const SELECT = `select convert_from(state, 'UTF8')::jsonb->'state' as offer from troupe.entities where id = $1`
const reads = {
  mirror: (id: string) => node.data.read(Offers)?.get(id),
  map: (id: string) => node.data.read(ByHand)?.get(id),
  query: (id: string) => node.client.lot(id).offer(),
  select: async (id: string) => (await pool.query(SELECT, [`lot|${id}`])).rows[0].offer as Offer,
}

const commands = {
  begin: () => meter.begin(),
  end: () => meter.end(),
  /** Returns the milliseconds until the app has started, and the entries that it has then. */
  async start(hasMirror: boolean) {
    const startedAt = performance.now()
    const cluster = { host: '127.0.0.1', port: 0 }
    node = await start(appOf(hasMirror), { store, logger, cluster })
    return { ms: performance.now() - startedAt, entries: node.data.read(Offers)?.size ?? 0 }
  },
  stop: () => node.stop(),
  heapMb: () => (gc!(), process.memoryUsage().heapUsed / 2 ** 20),
  async fillMap() {
    for (const [id, offer] of node.data.read(Offers)!.entries())
      await node.data.update(ByHand, (map) => map.put(id, offer))
    ids = Array.from({ length: count }, (_, step) => `l${indexAt(step)}`)
  },
  /** Returns the nanoseconds of one read, in a loop over the first `span` ids. */
  async read(source: Source, times: number, span: number) {
    const read = reads[source]
    let found = 0
    const startedAt = performance.now()
    for (let i = 0; i < times; i++) {
      const reply = read(ids[i % span]!)
      const offer = reply instanceof Promise ? await reply : reply
      if (offer!.cents > 0) found++
    }
    const ms = performance.now() - startedAt
    verify('offers', found, times)
    return (ms * 1e6) / times
  },
  /** Bids `times` times on `span` entities from `first`, with 64 callers. Returns the writes in a second. */
  async write(type: TypeName, times: number, first: number, span: number) {
    const latest = new Map<string, number>()
    let next = 0
    const caller = async () => {
      while (next < times) {
        const id = `l${indexAt(first + (next++ % span))}`
        const cents = await node.client[type](id).bid()
        latest.set(id, Math.max(cents, latest.get(id) ?? 0))
      }
    }
    const startedAt = performance.now()
    await Promise.all(Array.from({ length: 64 }, caller))
    // The time includes the last entries, so that no work is left for later.
    for (const [id, cents] of type === 'lot' ? latest : [])
      while (reads.mirror(id)?.cents !== cents) {
        verify('the entry arrives', performance.now() - startedAt < 600_000, true)
        await turn()
      }
    return (times * 1e3) / (performance.now() - startedAt)
  },
}

serveCommands(commands)
