import { type ActorRef, type ActorSystemBase, Behaviors, request } from '@troupe/actor'
import { ClusterSingleton } from '@troupe/cluster'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it, onTestFinished } from 'vitest'
import { sleep } from '../actor/sleep.ts'

type Command =
  | { readonly type: 'Fail' }
  | { readonly type: 'Stop' }
  | { readonly type: 'Get'; readonly workMs?: number; readonly replyTo: ActorRef<string> }

async function fixture(kind: string, closeMs: number, passivateAfterMs = 600_000) {
  const notes: string[] = []
  const logs = new CapturedLogs()
  const refs = new Map<string, Pick<ActorRef<Command>, 'tell' | 'ask'>>()
  const holder = (name: string, system: ActorSystemBase) =>
    Behaviors.withResource(
      {
        open: () => (notes.push('open'), sleep(system, 100)),
        close: () => (
          notes.push('closing'),
          sleep(system, closeMs).then(() => notes.push('closed'))
        ),
      },
      () =>
        Behaviors.receive<Command>((message, context) => {
          if (message.type === 'Fail') throw new Error('bad message')
          if (message.type === 'Stop') return Behaviors.stopped
          const { workMs, ...done } = message
          if (workMs === undefined) message.replyTo.tell(name)
          else
            context.pipeToSelf(
              sleep(system, workMs),
              () => done,
              () => done,
            )
          return Behaviors.same
        }),
    )
  const t = await TestCluster.start({
    nodes: 2,
    logger: () => logs.logger,
    start({ name, system }) {
      const parent = Behaviors.setup<Command>((context) => {
        const child = context.spawn(holder(name, system))
        return Behaviors.receive((message) => {
          if (message.type === 'Fail') throw new Error('bad message')
          child.tell(message)
          return Behaviors.same
        })
      })
      const behavior = () => (kind.endsWith('child') ? parent : holder(name, system))
      if (kind.startsWith('singleton'))
        refs.set(name, ClusterSingleton.get(system).init({ name: 'device', behavior }))
      else {
        const type = EntityType.create('device', behavior)
        const sharding = ClusterSharding.get(system)
        sharding.start(type, { settings: { passivateAfterMs } })
        refs.set(name, sharding.entityRef(type, 'a'))
      }
    },
  })
  onTestFinished(() => t.stop())
  const at = await t.run(request(refs.get('a')!, { type: 'Get' }))
  const other = at === 'a' ? 'b' : 'a'
  const ref = refs.get(other)!
  const getWhileClosing = async () => {
    await t.clock.until(() => notes.includes('closing'), '1m')
    await t.clock.advance(100)
    return t.run(request(ref, { type: 'Get' }, { timeoutMs: 60_000 }))
  }
  return {
    t,
    logs,
    notes,
    ref,
    owner: t.nodes.find(({ name }) => name === at)!,
    other,
    getWhileClosing,
  }
}

const IN_TURN = ['open', 'closing', 'closed', 'open']

describe.each(['entity', 'singleton', 'entity child', 'singleton child'])(
  'a resource that an actor holds through withResource (actor: %s)',
  (kind) => {
    it.each([2_000, 28_000])(
      'is opened on the next node only after the leaving node has closed it (closing takes %i ms)',
      async (closeMs) => {
        const { notes, owner, other, getWhileClosing } = await fixture(kind, closeMs)
        const stopped = owner.stop()
        expect([await getWhileClosing(), notes]).toEqual([other, IN_TURN])
        await stopped
      },
    )

    it('is reopened after an actor failure only once it has closed, and a message sent in between is not lost', async () => {
      const { notes, ref, owner, getWhileClosing } = await fixture(kind, 3_000)
      ref.tell({ type: 'Fail' })
      expect([await getWhileClosing(), notes]).toEqual([owner.name, IN_TURN])
    })
  },
)

it('an entity that has stopped itself loses no message that arrives while its resource closes', async () => {
  const { notes, ref, owner, getWhileClosing } = await fixture('entity', 3_000)
  ref.tell({ type: 'Stop' })
  expect([await getWhileClosing(), notes]).toEqual([owner.name, IN_TURN])
})

it('a passivating entity is not stopped by force while its resource closes', async () => {
  const { logs, notes, owner, getWhileClosing } = await fixture('entity', 8_000, 2_000)
  expect([await getWhileClosing(), notes]).toEqual([owner.name, IN_TURN])
  expect(logs.matching({ pattern: /by force/ })).toEqual([])
})

it('a singleton waits for its pending pipeToSelf results before it moves to another node, but only for a limited time', async () => {
  const { t, logs, ref, owner } = await fixture('singleton', 1)
  const replies = [4_000, 600_000].map((workMs) =>
    request(ref, { type: 'Get', workMs }).catch(() => 'lost'),
  )
  await t.clock.advance(100)
  await owner.stop()
  expect(await t.run(Promise.all(replies))).toEqual([owner.name, 'lost'])
  expect(logs.matching({ pattern: /by force/ })).toEqual([])
})
