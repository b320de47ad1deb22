// A Troupe node with default settings: the same commands and the same work as jvm/Node.java.
import { setImmediate as turn, setTimeout as sleep } from 'node:timers/promises'
import { ActorSystem, Behaviors, Receptionist, ServiceKey } from '@troupe/actor'
import { Cluster } from '@troupe/cluster'
import { DistributedData, LWWMapKey, writeLocal, writeMajority } from '@troupe/replicator'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { check, load, order, serve } from './common.mjs'

const [port, seed] = process.argv.slice(2)
const { pid } = process
const system = ActorSystem.create(Behaviors.empty, 'race')
const cluster =
  port && (await Cluster.start(system, { port: Number(port), seeds: [`127.0.0.1:${seed}`] }))
await cluster?.whenUp({ timeoutMs: 120_000 })

const Sink = ServiceKey.create('sink')
const written = new Map()
let carts, data, picked
let next = 0
const spawn = (behavior) => system.systemActorOf(behavior, `a${++next}`)

const sink = (sum = 0) =>
  Behaviors.receive((message) => {
    if (message.type === 'Add') sum += message.amount
    else if (message.type === 'Note') sum += message.order.seq * message.order.items[1].count
    else {
      message.replyTo.tell({ type: 'Flushed', batch: message.batch, sum })
      sum = 0
    }
    return Behaviors.same
  })

const Cart = EntityType.create('cart', () => {
  let count = 0
  return Behaviors.receive((message) => {
    message.replyTo.tell({ type: 'Placed', seq: message.order.seq, count: ++count, pid })
    return Behaviors.same
  })
})

/** Four confirmed batches of 500 under way: below the default queue limits of both sides. */
const stream = (to, make, ms) =>
  new Promise((resolve, reject) => {
    const source = Behaviors.setup((context) => {
      const start = performance.now()
      let sent = 0
      const batch = () => {
        for (let i = 1; i <= 500; i++) to.tell(make(i))
        to.tell({ type: 'Flush', batch: ++sent, replyTo: context.self })
      }
      for (let i = 0; i < 4; i++) batch()
      return Behaviors.receive((message) => {
        if (message.sum !== 125_250) reject(new Error('messages lost'))
        if (performance.now() - start < ms) batch()
        if (message.batch < sent) return Behaviors.same
        resolve({ ops: sent * 500, ms: performance.now() - start })
        return Behaviors.stopped
      })
    })
    spawn(source)
  })

const pingPong = (ms) =>
  new Promise((resolve, reject) => {
    const start = performance.now()
    const player = (seen = 0) =>
      Behaviors.receive(({ hits, from }, context) => {
        if (hits >> 1 !== seen++) reject(new Error('ball lost'))
        if (hits % 1024 === 1023 && performance.now() - start >= ms)
          resolve({ ops: hits, ms: performance.now() - start })
        else from.tell({ hits: hits + 1, from: context.self })
        return Behaviors.same
      })
    spawn(player()).tell({ hits: 0, from: spawn(player()) })
  })

async function place(id, seq, timeoutMs = 60_000) {
  const placed = await carts
    .entityRef(id)
    .ask((replyTo) => ({ type: 'Place', order: order(seq), replyTo }), { timeoutMs })
  check(placed.seq === seq, 'wrong answer')
  return placed
}

async function insist(id) {
  for (;;) {
    const pause = sleep(500)
    const placed = await place(id, 1, 500).catch(() => pause)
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
  members: () => cluster.state.members.filter(({ status }) => status === 'Up').length,
  host() {
    data = DistributedData.get(system)
    carts = ClusterSharding.get(system).start(Cart)
  },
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
