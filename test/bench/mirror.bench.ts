import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { postgresPool } from '../processes/support/postgres-pool.ts'
import type { BenchCase, Figure, Suite } from './harness/bench-case.ts'
import { CommandProcess } from './harness/command-process.ts'
import { alsoAtMost, ratioAtLeast, ratioAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import type { Commands, Source, TypeName } from './mirror-node.ts'
import { entityItem, importItems, newStore, storeKinds } from './stores.ts'

/** A mirror of 100,000 entities on PostgreSQL: its reads, the writes that change it, and the start of a node. */
export const suite: Suite = ({ quick }) => {
  if (!storeKinds().includes('postgres')) return []
  const count = quick ? 1_000 : Number(process.env['BENCH_ENTITIES'] ?? 100_000)
  const scale = quick ? 0.02 : 1
  const cluster = new Cluster(count)
  const warm = Math.min(count, 1_000)

  const read = (name: string, source: Source, rawName: string): BenchCase => {
    const [times, span] = source === 'map' ? [1e6 * scale, count] : [2_000 * scale, warm]
    return {
      name,
      unit: 'ns/read',
      open: () => cluster.open(1).then(() => cluster.first.run('fillMap')),
      ours: () => cluster.first.run('read', 'mirror', 1e6 * scale, count),
      raw: () => cluster.first.run('read', source, times, span),
      rawName,
      goals: source === 'map' ? [ratioAtMost(1.1)] : [],
      close: () => cluster.close(),
    }
  }

  const write = (name: string, nodes: number, isLoaded: boolean): BenchCase => {
    const times = Math.min(10_000 * scale, count / 12)
    const contender = (type: TypeName) => {
      let round = 0
      return () =>
        isLoaded
          ? cluster.first.run('write', type, Math.ceil(2 * times), 0, warm)
          : cluster.first.run('write', type, Math.floor(times), Math.floor(times) * round++, count)
    }
    return {
      name,
      unit: 'writes/s',
      open: () => cluster.open(nodes),
      ours: contender('lot'),
      raw: contender('plain'),
      rawName: 'the same type without a mirror',
      goals: [ratioAtLeast(0.8)],
      close: () => cluster.close(),
    }
  }

  const starting = (name: string, peers: number): BenchCase => ({
    name,
    unit: `ms for ${count.toLocaleString('en')}`,
    open: () => cluster.open(0),
    ours: () => cluster.timeStart(peers, true),
    raw: () => cluster.timeStart(peers, false),
    rawName: 'the same app without a mirror',
    goals: [alsoAtMost(peers > 0 ? 'peerTurnMs' : 'turnMs', 50)],
    rounds: { rounds: quick ? 1 : 5, warmUps: 0 },
    close: () => cluster.close(),
  })

  return [
    read('read', 'map', 'LWWMap.get'),
    read('read-beside-query', 'query', 'a query of a loaded entity on the same node'),
    read('read-beside-select', 'select', 'a SELECT by primary key with pg'),
    write('write', 1, true),
    write('write-three-nodes', 3, true),
    write('first-write', 1, false),
    starting('cold-start', 0),
    starting('join', 1),
  ]
}

type Node = CommandProcess<Commands>

/** Nodes in processes of their own, on a store with `count` entities of each type. */
class Cluster {
  readonly #count: number
  #place!: Awaited<ReturnType<typeof newStore>>
  #nodes: Node[] = []

  constructor(count: number) {
    this.#count = count
  }

  get first(): Node {
    return this.#nodes[0]!
  }

  async open(nodes: number): Promise<void> {
    this.#place = await newStore('postgres')
    await importItems(this.#place.store, lots(this.#count))
    const pool = postgresPool(this.#place.store)
    await pool.query('vacuum analyze').finally(() => pool.end())
    for (let n = 0; n < nodes; n++) await (await this.#fork()).run('start', true)
    // A node that has joined scans in the background.
    if (nodes > 1) await sleep(this.#count / 10)
  }

  /** Times the start of a node beside `peers` others. Also gives its heap and its longest turn, and that of the others. */
  async timeStart(peers: number, hasMirror: boolean): Promise<Figure> {
    for (let n = 0; n < peers; n++) await (await this.#fork()).run('start', hasMirror)
    const node = await this.#fork()
    for (const each of this.#nodes) await each.run('begin')
    const { ms, entries } = await node.run('start', hasMirror)
    verify('entries at the start', entries, hasMirror ? this.#count : 0)
    // Include the background scan, and some rounds of anti-entropy.
    if (peers > 0) await sleep(this.#count / 20)
    const turns = await Promise.all(this.#nodes.map((each) => each.run('end')))
    const also = {
      turnMs: turns.pop()!.ms,
      ...(peers > 0 && { peerTurnMs: Math.max(...turns.map((turn) => turn.ms)) }),
      heapMb: await node.run('heapMb'),
    }
    await this.#stopNodes()
    return { value: ms, also }
  }

  async close(): Promise<void> {
    await Promise.all(this.#nodes.splice(0).map((node) => node.kill()))
    await this.#place.remove()
  }

  async #fork(): Promise<Node> {
    const args = [this.#place.store, String(this.#count)]
    const node = new CommandProcess<Commands>(join(import.meta.dirname, 'mirror-node.ts'), args)
    this.#nodes.push(node)
    await node.reply()
    return node
  }

  /** After a graceful stop, the next node need not wait to evict these. */
  async #stopNodes(): Promise<void> {
    for (const node of this.#nodes.toReversed()) await node.run('stop').then(() => node.kill())
    this.#nodes = []
  }
}

function* lots(count: number) {
  for (const type of ['lot', 'plain'])
    for (let i = 0; i < count; i++)
      yield entityItem(
        type,
        `l${i}`,
        JSON.stringify({ title: `Lot ${i}`, cents: 1 + i, isOpen: true }),
      )
}
