/** A node of `pauses.bench.ts`, in a process of its own. It runs the commands that its parent sends. */
import { setImmediate as turn } from 'node:timers/promises'
import type { Crdt } from '@troupe/crdt'
import { defineApp, entity, start } from 'troupe'
import { GCounterKey, LWWMapKey, PNCounterMapKey } from 'troupe/replicator'
import { serveCommands } from './harness/command-process.ts'
import { TurnMeter } from './harness/turn-meter.ts'

/** How the entries are kept: in one `LWWMap`, in one `PNCounterMap`, or each in a `GCounter` of its own. */
export type Shape = 'map' | 'counter-map' | 'counter-keys'
export type Commands = typeof commands

let reminded = 0
const order = entity('order', {
  state: { isDue: false },
  methods: { remindAt: (self, at: number) => self.remind('due', new Date(at)) },
  reminders: {
    due(self) {
      self.state.isDue = true
      reminded++
    },
  },
})
const app = defineApp({
  name: 'pauses',
  entities: { order },
  // The default of five minutes would only lengthen the wait for the takeover.
  settings: { replicator: { keysMax: 2_000_000, pruneAfterMs: 5_000 } },
})
const silent = () => {}
const logger = {
  trace: silent,
  debug: silent,
  info: silent,
  warn: silent,
  error: silent,
  child: () => logger,
}
const node = await start(app, {
  store: process.argv[2]!,
  logger,
  cluster: { host: '127.0.0.1', port: 0 },
})
const { data } = node
const Offers = LWWMapKey.create<string, { id: number; title: string }>('offers')
const Likes = PNCounterMapKey.create<string>('likes')
const viewsOf = (i: number) => GCounterKey.create(`views-${i}`)
const meter = new TurnMeter()

/** Works in small batches, so that the benchmark's own turns stay short. */
async function inBatches(count: number, act: (i: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += 100, await turn())
    await Promise.all(Array.from({ length: Math.min(100, count - from) }, (_, i) => act(from + i)))
}

function write(shape: Shape, i: number): Promise<unknown> {
  if (shape === 'map')
    return data.update(Offers, (map) => map.put(`e${i}`, { id: i, title: `offer ${i}` }))
  if (shape === 'counter-map') return data.update(Likes, (map) => map.increment(`e${i}`, 1))
  return data.update(viewsOf(i), (views) => views.increment(1))
}

function isWritten(shape: Shape, i: number): boolean {
  if (shape === 'map') return data.read(Offers)?.get(`e${i}`)?.id === i
  return (
    (shape === 'counter-map' ? data.read(Likes)?.get(`e${i}`) : data.read(viewsOf(i))?.value) === 1
  )
}

const commands = {
  begin: () => meter.begin(),
  end: () => meter.end(),
  fill: (shape: Shape, count: number) => inBatches(count, (i) => write(shape, i)),
  /** Counts the entries that have exactly the value that `fill` has written. */
  count: (shape: Shape, count: number) =>
    Array.from({ length: count }).filter((_, i) => isWritten(shape, i)).length,
  /** Whether the last of `count` counters still has a count of the replica `uid`. */
  hasCountOf(shape: Shape, count: number, uid: string) {
    const value = shape === 'counter-map' ? data.read(Likes) : data.read(viewsOf(count - 1))
    return (value as unknown as Crdt).activeReplicas!().includes(uid)
  },
  remind: (count: number, at: number) =>
    inBatches(count, (i) => node.client.order(`e${i}`).remindAt(at)),
  reminded: () => reminded,
  members: () => node.cluster.state.members.length,
  uid: () => node.cluster.self.uid,
  stop: () => node.stop(),
}

serveCommands(commands)
