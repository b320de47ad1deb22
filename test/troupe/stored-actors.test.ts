import { ActorSystem } from '@troupe/actor'
import { traceMessages } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request, SupervisorStrategy } from 'troupe/actor'
import { DurableState, Effect, EventSourced, memoryStore, Persistence } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { inspected } from '../../packages/troupe/src/client/actor-reports.ts'
import { MessageRecorder } from '../../packages/troupe/src/entity/timeline/message-recorder.ts'
import { Timeline } from '../../packages/troupe/src/entity/timeline/timeline.ts'
import { actorsReport } from '../../packages/troupe/src/node/actor-tools.ts'
import { Monitor } from '../../packages/troupe/src/node/monitor.ts'

interface Command {
  readonly type: 'Add' | 'Get' | 'Delete'
  readonly replyTo: ActorRef<number>
}
interface Purse {
  cents: number
}

function purse(kind: string, id = kind): Behavior<Command> {
  const options = { id: `purse|${id}`, empty: { cents: 0 }, pipelining: kind === 'pipelined' }
  const onCommand = (state: Purse, { type, replyTo }: Command): Effect<Purse, Purse> => {
    const reply = ({ cents }: Purse): void => replyTo.tell(cents)
    if (type === 'Get') return Effect.reply(replyTo, state.cents)
    return type === 'Add' ? Effect.persist({ cents: state.cents + 5 }, reply) : Effect.delete(reply)
  }
  if (kind !== 'events') return DurableState.behavior({ ...options, onCommand })
  // It changes its state in place.
  const onEvent = (state: Purse, event: Purse): Purse => Object.assign(state, event)
  return EventSourced.behavior({ ...options, onCommand, onEvent })
}

const never = (): Promise<never> => new Promise(() => {})
const wrapped = (open: () => unknown): Behavior<Command> =>
  Behaviors.supervise(
    Behaviors.setup(() => Behaviors.withResource({ open, close() {} }, () => purse('wrapped'))),
  ).onFailure(SupervisorStrategy.restart())
const others: Record<string, () => Behavior<Command>> = {
  wrapped: () => wrapped(async () => {}),
  opening: () => wrapped(never),
  parent: () => Behaviors.setup((context) => (context.spawn(purse('child')), Behaviors.ignore)),
  plain: () => Behaviors.ignore,
}
const Purses = EntityType.create<Command>('purse', ({ id }) => others[id]?.() ?? purse(id))
const Office = actor('office', () => purse('office'), { singleton: true })
const app = defineApp({ name: 'bank', entities: { purse: Purses }, actors: [Office] })
const KINDS = ['durable', 'events', 'pipelined']

it('inspect shows the state of DurableState and EventSourced actors, including after a restart and a delete', async () => {
  await using t = await testApp(app, { nodes: 1 })
  const ids = [...KINDS, 'wrapped']
  const expectAfter = async (type: Command['type'], isStored: boolean, state: string) => {
    for (const id of ids) {
      await request(t.client.purse(id), { type })
      expect(await t.inspect('purse', id), id).toMatchObject({ isStored, state })
    }
  }
  await expectAfter('Get', false, '{ cents: 0 }')
  await expectAfter('Add', true, '{ cents: 5 }')
  await t.restart()
  await expect(t.inspect('purse', 'durable')).rejects.toThrow('is not running')
  await expectAfter('Get', true, '{ cents: 5 }')
  await expectAfter('Delete', false, '{ cents: 0 }')
  await t.restart()
  await expectAfter('Get', false, '{ cents: 0 }')
  await request(refOf(t.nodes[0], Office), { type: 'Add' })
  expect(await t.inspect('office')).toMatchObject([{ isStored: true, state: '{ cents: 5 }' }])
})

it('while the store is unreachable, inspect reports isStored as undefined for actors with a pending load or write', async () => {
  await using t = await testApp(app, { nodes: 1 })
  const { ignoreRef: replyTo } = t.nodes[0].system
  await request(t.client.purse('stored'), { type: 'Add' })
  for (const id of ['durable', 'pipelined']) await request(t.client.purse(id), { type: 'Get' })
  t.store.cutOff([t.nodes[0].name])
  const ids = ['stored', 'plain', 'durable', 'pipelined', 'loading', 'opening', 'parent']
  for (const id of ids) t.client.purse(id).tell({ type: 'Add', replyTo })
  await t.clock.advance('1s')
  const seen = await Promise.all(ids.map((id) => t.inspect('purse', id)))
  expect(seen.map(({ isStored, state }, i) => [ids[i], isStored, state])).toEqual([
    ['stored', true, '{ cents: 5 }'],
    ['plain', false, undefined],
    ['durable', undefined, '{ cents: 0 }'],
    ['pipelined', undefined, '{ cents: 0 }'],
    ['loading', undefined, '(not loaded)'],
    ['opening', false, undefined],
    ['parent', false, undefined],
  ])
})

it('the inspection report of a persistent actor that is still loading omits isStored, whichever node produces the report', async () => {
  const monitors: Monitor[] = []
  const setup = (node: unknown): void => void monitors.push(new Monitor(node as never))
  await using t = await testApp(defineApp({ ...app, setup }), { nodes: 2 })
  t.store.cutOff(t.nodes.map(({ name }) => name))
  t.client.purse('loading').tell({ type: 'Get', replyTo: t.nodes[0].system.ignoreRef })
  await t.clock.advance('1s')
  const query = { type: 'Actors', name: 'purse', id: 'loading' } as const
  for (const monitor of monitors) {
    const report = actorsReport(await t.run(monitor.gather(query)), query)
    expect(JSON.stringify(inspected(report, 'purse', 'loading'))).toContain(
      '"timers":[],"state":"(not loaded)"}',
    )
  }
})

it.each(KINDS)(
  'the call timeline lists each persisted state with the message that caused it (actor kind: %s)',
  async (kind) => {
    const kit = ActorTestKit.create()
    const guardian = Behaviors.setup<Command>((context) => {
      Persistence.start(context.system, { store: memoryStore() })
      const ref = context.spawn(purse(kind), 'purse')
      return Behaviors.receive((command) => (ref.tell(command), Behaviors.same))
    })
    const system = ActorSystem.create(guardian, 'a', {
      platform: kit.system.platform,
      observer: {},
    })
    const [recorder, timeline] = [new MessageRecorder(system, 'a'), new Timeline()]
    traceMessages(system, 'a', recorder)
    for (const type of ['Add', 'Get', 'Add'] as const)
      system.tell({ type, replyTo: system.ignoreRef })
    await kit.clock.advance(1_000)
    for (const event of recorder.collect().events) timeline.add(event)
    const { entries } = timeline.select({ type: 'purse', withActors: true })
    expect(
      entries.flatMap(({ name, effects }) => effects.map((each) => `${name} ${each}`)),
    ).toEqual(['Add state is now { cents: 5 }', 'Add state is now { cents: 10 }'])
  },
)

it('testApp advances virtual time so that a request can be retried after its first attempt fails immediately', async () => {
  let starts = 0
  const Flaky = EntityType.create<Command>('flaky', () => {
    if (++starts % 2 === 1) throw new Error('not yet')
    return purse('durable', String(starts))
  })
  await using t = await testApp(defineApp({ name: 'bank', entities: { Flaky } }), { nodes: 1 })
  for (const ref of [t.client.Flaky('a'), refOf(t.nodes[0], Flaky, 'b')])
    expect(await request(ref, { type: 'Add' }, { attempts: 2, timeoutMs: 1_000 })).toBe(5)
  t.errors.length = 0
})
