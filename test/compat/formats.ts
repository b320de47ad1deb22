import assert from 'node:assert/strict'
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ActorRef, ActorSystem, Behaviors, nodePlatform } from '@troupe/actor'
import { DiskProducerQueue, jsonCodec } from '@troupe/actor/delivery'
import { Cluster, localClusterSettings } from '@troupe/cluster'
import { encodeState, formatDigest, HybridClock, mergeState } from '@troupe/crdt'
import { ByteWriter } from '@troupe/crdt/wire'
import { DurableState, Effect, EventSourced, Persistence, storeDisk } from '@troupe/persistence'
import { lmdbStore } from '@troupe/persistence/lmdb'
import { postgresStore } from '@troupe/persistence/postgres'
import { DistributedData, GCounterKey, keyOf } from '@troupe/replicator'
import { lmdbStore as lmdbKeys } from '@troupe/replicator/lmdb'
import { postgresStore as postgresKeys } from '@troupe/replicator/postgres'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { contentOf, order, SAMPLES } from './crdt-samples.ts'

/** Where data is stored: in PostgreSQL if there is a `url`, otherwise in files. */
export interface Place {
  readonly folder: string
  readonly url?: string
  /** Subtracted from the wall clock, so that tombstones in a fixture do not expire as it ages. */
  readonly ageMs?: number
}

/** An application that uses a stored format, through the API of release 0.1.0 only. */
interface Application {
  write(step: number): Promise<void>
  read(): Promise<unknown>
}

/** A fixture holds the steps before this one. */
export const NEXT_STEP = 6
const PATIENT = { timeoutMs: 50_000 }

const APPLICATIONS = { persistence, 'durable-keys': durableKeys, queue, crdts }
export type Format = keyof typeof APPLICATIONS

/** Starts the application of `format`, performs `steps`, stops it, and returns all its data as JSON. */
export async function contentAfter(
  format: Format,
  place: Place,
  steps: readonly number[],
): Promise<unknown> {
  const platform = nodePlatform({ folder: place.folder })
  const clock = { ...platform.clock, wallMs: () => Date.now() - (place.ageMs ?? 0) }
  const system = ActorSystem.create(Behaviors.empty, 'shop', {
    platform: { ...platform, clock },
    logger: new CapturedLogs().logger,
  })
  try {
    const application = await APPLICATIONS[format](system, place)
    for (const step of steps) await application.write(step)
    return JSON.parse(JSON.stringify(await application.read()))
  } finally {
    await system.terminate()
  }
}

type Order = ReturnType<typeof order>
type Command = { add?: Order; deletes?: true; replyTo: ActorRef<Order[]> }

/** States, events, snapshots, tags, epochs, a deleted state, and a durable queue kept in the store. */
async function persistence(system: ActorSystem, { folder, url }: Place): Promise<Application> {
  const store =
    url === undefined ? lmdbStore({ path: join(folder, 'state.mdb') }) : postgresStore({ url })
  Persistence.start(system, { store })
  const common = { epoch: 7, empty: [], tags: (orders: Order[]) => [`size-${orders.length}`] }
  const cartOf = (id: string) =>
    DurableState.behavior<Command, Order[]>({
      ...common,
      id,
      onCommand: (orders, { add, deletes, replyTo }) => {
        if (deletes) return Effect.delete(() => replyTo.tell([]))
        return add
          ? Effect.persist([...orders, add], (all) => replyTo.tell(all))
          : Effect.reply(replyTo, orders)
      },
    })
  const cart = system.systemActorOf(cartOf('cart|zoë'), 'cart')
  const deleted = system.systemActorOf(cartOf('cart|deleted'), 'deleted')
  const ledger = system.systemActorOf(
    EventSourced.behavior<Command, Order, Order[]>({
      ...common,
      id: 'ledger|1',
      snapshotEvery: 4,
      onEvent: (orders, added) => [...orders, added],
      onCommand: (orders, { add, replyTo }) =>
        add ? Effect.persist(add, (all) => replyTo.tell(all)) : Effect.reply(replyTo, orders),
    }),
    'ledger',
  )
  const ask = (ref: ActorRef<Command>, command: Omit<Command, 'replyTo'> = {}) =>
    ref.ask<Order[]>((replyTo) => ({ ...command, replyTo }), PATIENT)
  const outbox = await queueOn(storeDisk(system))
  return {
    async write(step) {
      for (const ref of [cart, deleted, ledger]) await ask(ref, { add: order(step) })
      if (step === NEXT_STEP - 1) await ask(deleted, { deletes: true })
      if (step === 0) {
        const later = DurableState.behavior<Command, Order[]>({
          id: 'cart|fenced',
          epoch: 9,
          empty: [],
          onCommand: (_, { replyTo }) => Effect.persist([], (all) => replyTo.tell(all)),
        })
        await ask(system.systemActorOf(later, 'fenced'))
      }
      await outbox.write(step)
    },
    read: async () => ({
      states: [await ask(cart), await ask(deleted), await ask(ledger)],
      events: (await store.events?.('ledger|1', 0, 100))?.map(({ revision, version, bytes }) => [
        revision,
        version,
        Buffer.from(bytes).toString(),
      ]),
      tagged: await Persistence.get(system).ids({ tag: `size-${NEXT_STEP}`, limit: 10 }),
      olderEpoch: (await store.load('cart|fenced', 8)).type,
      outbox: await outbox.read(),
    }),
  }
}

/** A durable key of each CRDT type, a deleted key, and remembered entities. */
async function durableKeys(system: ActorSystem, { folder, url }: Place): Promise<Application> {
  await (await Cluster.start(system, localClusterSettings())).whenUp(PATIENT)
  const store =
    url === undefined
      ? lmdbKeys({ path: join(folder, 'keys.mdb') })
      : postgresKeys({ url, node: 'first' })
  const data = DistributedData.start(system, { durable: { keys: ['shop-*', 'shard-*'], store } })
  await data.whenComplete(PATIENT)
  const running = new Set<string>()
  const Oven = EntityType.create('oven', ({ id }) => {
    running.add(id)
    return Behaviors.empty
  })
  const ovens = ClusterSharding.get(system).start(Oven, { rememberEntities: true })
  const ovenCount = GCounterKey.create('shop-ovens')
  const deleted = GCounterKey.create('shop-deleted')
  return {
    async write(step) {
      for (const { name, type, edit } of SAMPLES) {
        const result = await data.update(
          keyOf(`shop-${name}`, type),
          (value) => void edit(value, step),
        )
        assert.equal(result.type, 'UpdateSuccess')
      }
      if (step === 0) await data.update(deleted, (value) => value.increment())
      if (step === 1) await data.delete(deleted)
      await ovens.entityRef(`four-à-pain-${step}`).start(PATIENT)
      await data.update(ovenCount, (value) => value.increment())
    },
    async read() {
      const count = data.read(ovenCount)?.value ?? 0
      for (let polls = 0; polls < 2_000 && running.size < count; polls++) await sleep(20)
      return {
        values: SAMPLES.map(({ name, type }) => [
          name,
          contentOf(data.read(keyOf(`shop-${name}`, type)) ?? null),
        ]),
        deleted: (await data.get(deleted)).type,
        remembered: [...running].sort().map((id) => [id, Oven.shardOf(id, 100)]),
      }
    },
  }
}

function queue(system: ActorSystem): Promise<Application> {
  return queueOn(system.platform.disk)
}

/** Whole and chunked messages, confirmations, and a compaction. */
async function queueOn(disk: ActorSystem['platform']['disk']): Promise<Application> {
  const log = new DiskProducerQueue<Order>(disk, 'outbox', jsonCodec(), { compactBytes: 300 })
  await log.load()
  return {
    async write(step) {
      const seqNr = step * 2 + 1
      await log.storeSent([
        { seqNr, ack: true, payload: { type: 'Whole', message: order(step) } },
        {
          seqNr: seqNr + 1,
          ack: false,
          payload: { type: 'Chunk', index: 0, isLast: true, bytes: Uint8Array.of(48 + step) },
        },
      ])
      if (step < 4) await log.storeConfirmed([seqNr, seqNr + 1])
    },
    async read() {
      const { currentSeqNr, unconfirmed } = await log.load()
      return [
        currentSeqNr,
        unconfirmed.map(({ seqNr, ack, payload }) => [
          seqNr,
          ack,
          payload.type === 'Whole' ? payload.message : [...payload.bytes],
        ]),
      ]
    },
  }
}

/** Each CRDT type as a log of encoded states and deltas, written by two replicas in turn. */
function crdts(_system: ActorSystem, { folder }: Place): Promise<Application> {
  const file = join(folder, 'crdts.txt')
  appendFileSync(file, '')
  const load = ({ name, type }: (typeof SAMPLES)[number], form: 'state' | 'delta', step = 0) => {
    const value = type.create(
      new HybridClock(`replica-${step % 2}`, { wallMs: () => 1.75e12 + step }),
    )
    for (const line of readFileSync(file, 'utf8').split('\n')) {
      const [label, bytes = ''] = line.split(' ')
      if (label === `${name}/${form}`)
        mergeState(value, new Uint8Array(Buffer.from(bytes, 'base64')))
    }
    return value
  }
  return Promise.resolve({
    async write(step) {
      for (const sample of SAMPLES) {
        const value = load(sample, 'state', step)
        const { changes } = value
        sample.edit(value, step)
        const writer = new ByteWriter()
        value.writeChanges(writer, changes, 65_536)
        for (const [form, bytes] of Object.entries({
          state: encodeState(value),
          delta: writer.finish(),
        })) {
          appendFileSync(file, `${sample.name}/${form} ${Buffer.from(bytes).toString('base64')}\n`)
        }
      }
    },
    read: async () =>
      SAMPLES.map((sample) => {
        const value = load(sample, 'state')
        assert.deepEqual(contentOf(load(sample, 'delta')), contentOf(value))
        return [sample.name, contentOf(value), formatDigest(value.digest)]
      }),
  })
}
