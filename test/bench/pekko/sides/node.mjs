// A Troupe node as the README teaches it, with default settings. The peers take the same commands, and do the same work.
import { setImmediate as turn, setTimeout as sleep } from 'node:timers/promises'
import {
  Behaviors,
  defineApp,
  EntityType,
  LWWMapKey,
  refOf,
  request,
  start,
  writeLocal,
  writeMajority,
} from 'troupe'
import { Receptionist, ServiceKey } from 'troupe/actor'
import { memoryStore } from 'troupe/persistence'
import { check, load, order, serve } from './common.mjs'

const [port, seed] = process.argv.slice(2)
const { pid } = process

const Cart = EntityType.create('cart', () => {
  let count = 0
  return Behaviors.handle({
    Place: (message) => ({ type: 'Placed', seq: message.order.seq, count: ++count, pid }),
  })
})

const host = '127.0.0.1'
const node = await start(defineApp({ name: 'race', entities: { cart: Cart } }), {
  store: memoryStore(),
  cluster: { host, advertisedHost: host, port: Number(port), seeds: [`${host}:${seed}`] },
})
const { system, cluster, data } = node

const Sink = ServiceKey.create('sink')
const written = new Map()
let picked
let next = 0
const spawn = (behavior) => system.systemActorOf(behavior, `a${++next}`)

const sink = (sum = 0) =>
  Behaviors.handle({
    Add(message) {
      sum += message.amount
    },
    Note(message) {
      sum += message.order.seq * message.order.items[1].count
    },
    Get: ({ plus }) => ({ sum: sum + plus }),
    Flush({ batch }) {
      const flushed = { type: 'Flushed', batch, sum }
      sum = 0
      return flushed
    },
  })

/** Four confirmed batches of 500 under way: below the default queue limits of both sides. */
const stream = (to, make, ms) =>
  new Promise((resolve, reject) => {
    const source = Behaviors.setup((context) => {
      const began = performance.now()
      let sent = 0
      const batch = () => {
        for (let i = 1; i <= 500; i++) to.tell(make(i))
        to.tell({ type: 'Flush', batch: ++sent, replyTo: context.self })
      }
      for (let i = 0; i < 4; i++) batch()
      return Behaviors.receive((message) => {
        if (message.sum !== 125_250) reject(new Error('messages lost'))
        if (performance.now() - began < ms) batch()
        if (message.batch < sent) return Behaviors.same
        resolve({ ops: sent * 500, ms: performance.now() - began })
        return Behaviors.stopped
      })
    })
    spawn(source)
  })

const pingPong = (ms) =>
  new Promise((resolve, reject) => {
    const began = performance.now()
    const player = (seen = 0) =>
      Behaviors.handle({
        Ball({ hits, from }, context) {
          if (hits >> 1 !== seen++) reject(new Error('ball lost'))
          if (hits % 1024 === 1023 && performance.now() - began >= ms)
            resolve({ ops: hits, ms: performance.now() - began })
          else from.tell({ type: 'Ball', hits: hits + 1, from: context.self })
        },
      })
    spawn(player()).tell({ type: 'Ball', hits: 0, from: spawn(player()) })
  })

async function place(id, seq, options) {
  const placed = await request(refOf(node, Cart, id), { type: 'Place', order: order(seq) }, options)
  check(placed.seq === seq, 'wrong answer')
  return placed
}

async function insist(id) {
  for (;;) {
    const pause = sleep(500)
    const placed = await place(id, 1, { timeoutMs: 500 }).catch(() => pause)
    if (placed) return placed
  }
}

const keyOf = (name, i) => LWWMapKey.create(`${name}-${i}`)
let gate
async function put(key, entry, seq, consistency) {
  const reply = await data.update(key, (map) => map.put(entry, order(seq)), { consistency })
  check(reply.type === 'UpdateSuccess', 'update failed')
  // Local writes need no turn of the event loop. A server has them, and replicates in them: one for all lanes.
  if (consistency === writeLocal) await (gate ??= turn().then(() => (gate = undefined)))
}

await serve({
  tell: (ms) => stream(spawn(sink()), (amount) => ({ type: 'Add', amount }), ms),
  pingPong,
  /** Reads the clock only after 100 requests, since a reading costs about as much as one. */
  async localAsk(ms) {
    const to = spawn(sink())
    const result = await load(1, ms, Infinity, async () => {
      for (let plus = 0; plus < 100; plus++)
        check((await request(to, { type: 'Get', plus })).sum === plus, 'wrong sum')
    })
    return { ops: result.ops * 100, ms: result.ms }
  },
  members: () => cluster.state.members.filter(({ status }) => status === 'Up').length,
  // An app hosts its entities from the start.
  host() {},
  offer: () => Receptionist.get(system).register(Sink, spawn(sink())),
  async remoteTell(ms) {
    for (; ; await sleep(50))
      for (const to of (await Receptionist.get(system).find(Sink, { timeoutMs: 60_000 }))
        .serviceInstances)
        return stream(to, (i) => ({ type: 'Note', order: order(i) }), ms)
  },
  async pick(home, among) {
    picked = []
    await load(
      32,
      Infinity,
      among,
      async (i) => (await place(`cart-${i}`, i)).pid === home && picked.push(`cart-${i}`),
    )
    return picked.length
  },
  ask: (lanes, ms) =>
    load(lanes, ms, Infinity, async (i) =>
      check((await place(picked[i % picked.length], i)).pid !== pid, 'entity is local'),
    ),
  cold(count) {
    const prefix = `new-${++next}-`
    return load(256, Infinity, count, async (i) =>
      check((await place(prefix + i, i)).count === 1, 'entity is not new'),
    )
  },
  async insist(dead) {
    for (const placed of await Promise.all(picked.map(insist)))
      check(placed.pid !== dead, 'the dead answered')
  },
  /** Writes `entries` entries in turn, 32 in each map. */
  write(name, level, lanes, ms, entries, most) {
    const consistency = level === 'local' ? writeLocal : writeMajority({ timeoutMs: 10_000 })
    return load(lanes, ms, most, () => {
      const seq = next++
      const slot = seq % entries
      written.set(slot, seq)
      return put(keyOf(name, slot % (entries / 32)), `k${slot}`, seq, consistency)
    })
  },
  written() {
    const digest = `${written.size}:${[...written.values()].reduce((a, b) => a + b, 0)}`
    written.clear()
    return digest
  },
  held(name, entries) {
    let [count, sum] = [0, 0]
    for (let i = 0; i < entries / 32; i++)
      for (const { seq } of data.read(keyOf(name, i))?.values() ?? [])
        [count, sum] = [count + 1, sum + seq]
    return `${count}:${sum}`
  },
})
