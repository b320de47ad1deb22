/** Starts an app with other settings after each full stop, on a store with deletions, receipts and remembered actors. */
import { defineApp, entity, EntityType, GCounterKey, mirror, request, writeMajority } from 'troupe'
import type { ActorRef } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import type { Harness } from 'troupe/test'
import { expect } from 'vitest'

/** What the app has done outside its store. */
export class Outside {
  readonly mails: string[] = []
  readonly feeds = new Set<string>()
}

const Items = mirror('items', ({ items }: { items: number }) => items)
const Starts = GCounterKey.create('starts')
const cart = entity('cart', {
  state: { items: 0 },
  collections: { lines: 0 },
  mirrors: [Items],
  deps: {} as { outside: Outside },
  methods: {
    add: (self) => (self.collection('lines').set(`${self.state.items}`, 1), ++self.state.items),
    lines: async (self) => (await Array.fromAsync(self.collection('lines').entries())).length,
    mailLater: (self, mail: string) => self.remind('mail', '5m', { key: mail }),
    checkOut: (self) => self.delete(),
  },
  reminders: { mail: (self, mail) => void self.deps.outside.mails.push(mail) },
})

type Add = { replyTo: ActorRef<number> }

export interface Settings {
  readonly shards: number
  readonly spread?: 'Even' | 'Kafka'
  readonly sharesShards?: boolean
  readonly role?: string
  readonly isSmall?: boolean
}

export function appWith(outside: Outside, settings: Settings) {
  const { shards, spread = 'Even', sharesShards, role, isSmall } = settings
  const feed = EntityType.create<Add>(
    'feed',
    ({ id, epoch }) =>
      DurableState.behavior({
        id: `feed|${id}`,
        epoch,
        empty: 0,
        onRecovered: () => void outside.feeds.add(id),
        onCommand: (n, { replyTo }: Add) => Effect.persist(n + 1, (next) => replyTo.tell(next)),
      }),
    { spread, ...(sharesShards && { shardBy: (id: string) => id.slice(-1) }) },
  )
  return defineApp({
    name: 'shop',
    entities: { cart: { type: cart, role }, feed: { type: feed, role, rememberEntities: true } },
    durableKeys: [Starts],
    deps: { outside: () => outside },
    workConcurrency: isSmall ? 1 : 256,
    settings: {
      sharding: { shards, ...(isSmall && { passivateAfterMs: 1_000, mailboxCapacity: 100 }) },
      ...(isSmall && {
        memoryBytesMax: 1_000_000,
        databaseConnections: 4,
        replicator: { tombstoneMs: 12 * 3_600_000, writeBehindMs: 50 },
      }),
    },
  })
}

type Shop = Harness<{ cart: typeof cart; feed: EntityType<Add> }>

export interface Plan {
  /** The settings of each further start. */
  readonly starts: readonly Settings[]
  below(bound: number): number
  stopAll(): Promise<void> | void
}

const ids = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}-${i}`)
const [CARTS, FEEDS] = [ids('cart', 16), ids('feed', 12)]

export async function changeSettings(t: Shop, outside: Outside, plan: Plan): Promise<void> {
  const items = new Map<string, number>()
  const mails: string[] = []
  const cartOf = (id: string, idempotencyKey?: string) => t.client.cart(id, { idempotencyKey })
  const add = async (id: string, key?: string) => {
    items.set(id, (items.get(id) ?? 0) + 1)
    expect(await cartOf(id, key).add(), id).toBe(items.get(id))
  }

  for (const [round, next] of [...plan.starts, undefined].entries()) {
    for (const id of FEEDS)
      expect(await t.run(request(t.client.feed(id), {}, { timeoutMs: 30_000 }))).toBe(round + 1)
    await Promise.all(CARTS.map((id) => add(id)))
    // A deleted cart's record is removed once its receipts have expired, which raises its shard's generation.
    const deleted = CARTS.filter(() => plan.below(3) > 0)
    await Promise.all(deleted.map((id) => (items.delete(id), cartOf(id).checkOut())))
    await t.clock.advance('20m')
    await t.clock.advance('2s')
    await Promise.all(CARTS.map((id) => add(id, `key-${round}`)))
    await t.settled()
    for (const { data } of t.nodes) expect(new Map(data.read(Items)?.entries())).toEqual(items)
    if (next === undefined) break

    mails.push(...CARTS.map((id) => `${id}-${round}`))
    await Promise.all(CARTS.map((id) => cartOf(id).mailLater(`${id}-${round}`)))
    const consistency = writeMajority()
    await t.run(t.nodes[0].data.update(Starts, (starts) => starts.increment(), { consistency }))
    // A crash loses the writes of the last `writeBehindMs`.
    await t.clock.advance(100)
    await plan.stopAll()
    outside.feeds.clear()
    await t.deploy(appWith(outside, next))

    await t.clock.until(() => outside.feeds.size === FEEDS.length, '2m', 'all feeds have restarted')
    expect(t.nodes[0].data.read(Starts)?.value).toBe(round + 1)
    for (const id of CARTS) {
      expect(await cartOf(id, `key-${round}`).add(), `the repeat on ${id}`).toBe(items.get(id))
      expect(await cartOf(id).lines()).toBe(items.get(id))
    }
    await t.clock.advance('5m')
    await t.settled()
    expect(outside.mails.toSorted()).toEqual(mails.toSorted())
  }
}
