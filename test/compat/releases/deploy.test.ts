import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { POLL } from '../../processes/support/runtime-process.ts'
import { VALUE } from '../shop.ts'
import { type AppNode, startAppNode } from './app-node.ts'
import { RELEASE } from './releases.ts'
import { newStore, PATIENCE, type Side, bothSides } from './sides.ts'

/** Enough entities that each of two nodes hosts some. */
const IDS = Array.from({ length: 20 }, (_, index) => `é${index}`)

async function start(side: Side, store: string, variables: Record<string, string> = {}) {
  const node = await startAppNode(side, store, variables)
  onTestFinished(async () => void (await node.stop('SIGKILL')))
  return node
}

/** Waits until a ledger has these entries, each once. */
async function expectLedger({ client }: AppNode, id: string, entries: readonly string[]) {
  const noted = async () => (await client.ledger(id).get()).map(({ entry }) => entry).toSorted()
  await expect.poll(noted, POLL).toEqual(entries.toSorted())
}

async function expectMembers(...nodes: AppNode[]) {
  for (const node of nodes)
    await expect.poll(async () => (await node.view()).members, POLL).toEqual(nodes.map(() => 'Up'))
}

/** Waits until the rebalance has given `side` a clerk. */
async function expectClerkOn(side: Side, { client }: AppNode) {
  await expect
    .poll(() => Promise.all(IDS.map((id) => client.clerk(id).side())), POLL)
    .toContain(side.name)
}

describe(`an app on release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it(
    'handles each sent message exactly once through a rolling upgrade, a rollback and a second upgrade',
    { timeout: 400_000 },
    async () => {
      const store = await newStore('PostgreSQL')
      const join = (side: Side) => start(side, store, PATIENCE)
      const sent: string[] = []
      /** Keeps sending through `node` during `change`. A failed call fails the test. */
      async function underTraffic<T>(node: AppNode, change: Promise<T>): Promise<T> {
        let isOver = false
        const traffic = async () => {
          for (; !isOver; await sleep(50)) {
            const entry = `${sent.length}`
            await node.client
              .clerk(IDS[sent.length % IDS.length]!, { timeout: '1m' })
              .send('traffic', entry)
            sent.push(entry)
          }
        }
        return (await Promise.all([change.finally(() => (isOver = true)), traffic()]))[0]
      }
      /** Stops `leaving`, and checks that `staying` completes the reminders that were set there. */
      async function handOver(side: Side, leaving: AppNode, staying: AppNode) {
        // A rebalance may be moving clerks, so each says itself whether it is on `side`.
        const clerks: string[] = []
        for (const id of IDS)
          if (await staying.client.clerk(id).noteAfterMove(side.name, side.name)) clerks.push(id)
        expect(clerks).not.toEqual([])
        expect((await underTraffic(staying, leaving.stop())).code).toBe(0)
        await expectMembers(staying)
        await expectLedger(staying, side.name, clerks)
      }

      const old = await join(released)
      await old.visit()
      const canary = await underTraffic(old, join(current))
      await expectMembers(old, canary)
      await expectClerkOn(current, old)
      expect((await canary.visit()).visits).toBe(2)
      expect((await old.view()).visits).toBe(2)
      await expectAllRoutes(old, 'call')
      await expectAllRoutes(canary, 'send')
      await expectWatches(old, canary)

      await handOver(current, canary, old)

      const next = await underTraffic(old, join(current))
      await expectMembers(old, next)
      await handOver(released, old, next)

      expect((await next.view()).visits).toBe(2)
      await expectLedger(next, 'traffic', sent)
    },
  )

  it.each(['folder', 'PostgreSQL'] as const)(
    'retains its data and pending work through an upgrade and a rollback, each after a crash (store: %s)',
    { timeout: 400_000 },
    async (kind) => {
      const store = await newStore(kind)
      const turns = [released, current, released]
      for (const [turn, side] of turns.entries()) {
        const node = await start(side, store)
        await expectMembers(node)
        for (let earlier = 0; earlier < turn; earlier++) await expectData(node, earlier)
        expect((await node.visit()).visits).toBe(turn + 1)
        await writeData(node, side, turn)
        await node.stop('SIGKILL')
      }
    },
  )

  async function writeData({ client }: AppNode, side: Side, turn: number) {
    const id = `turn ${turn}`
    await client.box(id, { idempotencyKey: 'once' }).put(VALUE)
    await client.clerk('reminder').noteAfterMove(side.name, `${turn}`)
    await client.shelf('shared').put(id, VALUE)
    await client.shelf('task').noteAfterMove(`${turn}`)
  }

  async function expectData(node: AppNode, turn: number) {
    const { client } = node
    const id = `turn ${turn}`
    expect(await client.box(id, { idempotencyKey: 'once' }).put(VALUE), 'a repeated call').toBe(1)
    expect(await client.box(id).get()).toEqual({ writes: 1, value: VALUE })
    await expectLedger(node, `${turn}`, ['reminder', 'task'])
    expect(await client.shelf('shared').item(id)).toEqual(VALUE)
    const log = await all(client.shelf.stream('shared', 'log'))
    expect(log[turn]?.entry).toBe(id)
    const found = await all(client.shelf.find('byCount', ['all', log.length]))
    expect(found.map((each) => each.id)).toEqual(['shared'])
  }
})

/** Each clerk calls or sends to one new ledger after another, until messages have gone from either side to either. */
async function expectAllRoutes(node: AppNode, method: 'call' | 'send') {
  const routes = new Set<string>()
  for (let round = 0; round < 100 && routes.size < 4; round++) {
    const ledger = `${method} ${round}`
    await Promise.all(IDS.map((id) => node.client.clerk(id)[method](ledger, id)))
    await expectLedger(node, ledger, IDS)
    for (const { route } of await node.client.ledger(ledger).get()) routes.add(route)
  }
  expect(routes).toEqual(
    new Set([
      'released to released',
      'released to current',
      'current to released',
      'current to current',
    ]),
  )
}

/** Through either node, a released client's watch follows entities on both. */
async function expectWatches(...nodes: AppNode[]) {
  for (const [round, { client }] of nodes.entries()) {
    for (const id of IDS) {
      const counts: number[] = []
      for await (const count of client.shelf
        .watch(id, { signal: AbortSignal.timeout(POLL.timeout) })
        .count()) {
        if (counts.push(count) === 2) break
        await client.shelf(id).put('key', round)
      }
      expect(counts).toEqual([round, round + 1])
    }
  }
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}
