import {
  actor,
  type ActorRef,
  type Behavior,
  Behaviors,
  BoundedCounterKey,
  defineApp,
  type DistributedData,
  EntityType,
  GCounterKey,
  refOf,
} from 'troupe'
import { SupervisorStrategy } from 'troupe/actor'
import { Derive, grantOnDemand, ORSetKey } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { replicatorOf } from '@troupe/replicator/spi'
import { describe, expect, it, onTestFinished } from 'vitest'

type Message = { readonly type: 'Wake' | 'Bad' | 'Stop' }
const Alarms = GCounterKey.create('alarms')
const Rooms = ORSetKey.create<string>('rooms')
const Stock = BoundedCounterKey.create('stock')

const idle = (): Behavior<Message> =>
  Behaviors.receive(({ type }) => {
    if (type === 'Bad') throw new Error('a bad message')
    return type === 'Stop' ? Behaviors.stopped : Behaviors.same
  })

/** Starts an app with every kind of actor. Each calls `listen` when it starts, with a function that counts a mail. */
async function fixture(listen: (data: DistributedData, mail: () => void) => unknown, nodes = 1) {
  let mails: Record<string, number> = {}
  const listening =
    (name: string) =>
    ({ data }: { data: DistributedData }): Behavior<Message> =>
      Behaviors.setup(() => {
        listen(data, () => void (mails[name] = (mails[name] ?? 0) + 1))
        return idle()
      })
  const Pager = actor('pager', listening('actor'))
  const Chief = actor('chief', listening('singleton'), { singleton: true })
  const Parent = actor<Message>('parent', (node) =>
    Behaviors.setup((context) => {
      context.spawn(listening('named child')(node), 'child')
      context.spawn(listening('unnamed child')(node))
      return idle()
    }),
  )
  const Desk = EntityType.create<Message>('desk', listening('sharded'))
  const app = defineApp({ name: 'shop', actors: [Pager, Chief, Parent], entities: { desk: Desk } })
  const t = await testApp(app, { nodes, strict: false })
  onTestFinished(() => t.stop())
  const [node] = t.nodes
  const supervised = Behaviors.supervise(listening('plain')(node))
  const plain = node.system.systemActorOf(
    supervised.onFailure(SupervisorStrategy.restart()),
    'plain',
  )
  const desk = refOf(node, Desk, 'd')
  const refs = [plain, desk, refOf(node, Pager), refOf(node, Chief), refOf(node, Parent)]
  async function tell(type: Message['type'], to: Pick<ActorRef<Message>, 'tell'>[] = refs) {
    for (const ref of to) ref.tell({ type })
    await t.clock.advance('10s')
  }
  async function mailsOfOneChange() {
    mails = {}
    await node.data.update(Alarms, (alarms) => alarms.increment())
    await node.data.update(Rooms, (rooms) => rooms.add(`room-${rooms.size}`))
    await t.clock.advance('1s')
    return mails
  }
  await tell('Wake')
  return { t, Desk, plain, desk, tell, mailsOfOneChange }
}

const KINDS = ['actor', 'singleton', 'named child', 'unnamed child', 'sharded', 'plain']
const each = (count: number) => Object.fromEntries(KINDS.map((kind) => [kind, count]))

describe("an actor's listener", () => {
  it.each<[string, Parameters<typeof fixture>[0]]>([
    ['subscribe', (data, mail) => data.subscribe(Alarms, mail)],
    ['subscribePrefix', (data, mail) => data.subscribePrefix('alarm', mail)],
    ['a derived value', (data, mail) => data.subscribe(Derive.filter(Rooms, Boolean), mail)],
    ['invariant', (data, mail) => data.invariant(Alarms, ({ value }) => value > 0, mail)],
    ['enforceOnce', (data, mail) => data.enforceOnce(Alarms, ({ value }) => value > 0, mail)],
  ])('is replaced by that of the next instance, with %s', async (_, listen) => {
    const { desk, tell, mailsOfOneChange } = await fixture(listen)
    for (const type of ['Bad', 'Wake', 'Bad', 'Wake'] as const) await tell(type)
    for (const type of ['Stop', 'Wake'] as const) await tell(type, [desk])

    expect(await mailsOfOneChange()).toEqual(each(1))
  })

  it('is replaced with grantOnDemand', async () => {
    const { t, tell } = await fixture((data) => grantOnDemand(data, Stock))
    for (const type of ['Bad', 'Wake'] as const) await tell(type)
    const { subscriptions } = replicatorOf(t.nodes[0].data)

    expect([...subscriptions.names()].filter((name) => name === 'stock')).toHaveLength(KINDS.length)
    expect(subscriptions.resubscribers.size).toBe(KINDS.length)
  })

  it('does not replace another of the same instance, and outlives an actor without a successor', async () => {
    const { plain, desk, tell, mailsOfOneChange } = await fixture((data, mail) => {
      data.subscribe(Alarms, mail)
      data.subscribe(Alarms, () => mail())
    })
    for (const type of ['Bad', 'Wake'] as const) await tell(type)
    await tell('Stop', [plain, desk])

    expect(await mailsOfOneChange()).toEqual(each(2))
  })

  it('stays if the next instance subscribes only to another key', async () => {
    let key: typeof Alarms | typeof Rooms = Alarms
    const { tell, mailsOfOneChange } = await fixture((data, mail) =>
      data.subscribe<unknown>(key, mail),
    )
    key = Rooms
    for (const type of ['Bad', 'Wake'] as const) await tell(type)

    expect(await mailsOfOneChange()).toEqual(each(2))
  })

  it('stays if the next instance subscribes only other code, as after the first use of a shared cache', async () => {
    let isFirst = true
    const { tell, mailsOfOneChange } = await fixture((data, mail) => {
      if (isFirst) data.subscribe(Alarms, () => mail())
      data.subscribe(Alarms, mail)
    })
    isFirst = false
    for (const type of ['Bad', 'Wake'] as const) await tell(type)

    expect(await mailsOfOneChange()).toEqual(each(2))
  })

  it('ends on the node that a sharded actor has left, but not for an actor that runs on each node', async () => {
    const starts = new Set<unknown>()
    const { t, Desk, tell, mailsOfOneChange } = await fixture((data, mail) => {
      starts.add(mail)
      data.subscribe(Alarms, mail)
    }, 2)
    t.nodes[1].crash()
    await t.clock.until(() => t.nodes[0].data.replicaCount === 1, '1m')
    const desks = Array.from({ length: 20 }, (_, i) => refOf(t.nodes[0], Desk, `desk-${i}`))
    await tell('Wake', desks)
    await t.nodes[1].restart()
    await t.clock.advance('1m')
    const before = starts.size
    await tell('Wake', desks)

    expect(starts.size).toBeGreaterThan(before)
    expect(await mailsOfOneChange()).toMatchObject({ sharded: 21, actor: 2, singleton: 1 })
  })
})
