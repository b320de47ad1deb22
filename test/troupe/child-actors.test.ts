import { ActorSystem } from '@troupe/actor'
import { traceMessages } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { actor, defineApp } from 'troupe'
import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { type ActorInspection, testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { childCountText, childRows } from '../../packages/troupe/src/client/actor-reports.ts'
import { MessageRecorder } from '../../packages/troupe/src/entity/timeline/message-recorder.ts'
import { Timeline } from '../../packages/troupe/src/entity/timeline/timeline.ts'
import { actorsReport } from '../../packages/troupe/src/node/actor-tools.ts'
import { Monitor } from '../../packages/troupe/src/node/monitor.ts'

/** Runs `start` in its setup, and then ignores messages. */
const starting = (start: (context: ActorContext<string>) => unknown): Behavior<string> =>
  Behaviors.setup((context) => (start(context), Behaviors.ignore))

describe('actor inspection', () => {
  async function started(behavior: Behavior<string>) {
    const monitors: Monitor[] = []
    const t = await testApp(
      defineApp({
        name: 'tree',
        entities: { sharded: EntityType.create('sharded', () => behavior) },
        actors: [
          actor('local', () => behavior),
          actor('single', () => behavior, { singleton: true }),
        ],
        setup: (node) => monitors.push(new Monitor(node as never)),
      }),
    )
    t.client.sharded('a').tell('Start')
    await t.clock.advance('5s')
    const query = { type: 'Actors', name: 'sharded', id: 'a' } as const
    const fromEachNode = async () =>
      (await t.run(Promise.all(monitors.map((monitor) => monitor.gather(query))))).flatMap(
        (answers) => actorsReport(answers, query).groups.flatMap((group) => group.actor ?? []),
      )
    return Object.assign(t, { fromEachNode })
  }

  /** Each actor on level `i` has `widths[i]` children. */
  const tree = ([width = 0, ...below]: number[], prefix = 'c'): Behavior<string> =>
    starting((context) => {
      for (let i = 0; i < width; i++) context.spawn(tree(below), `${prefix}${i}`)
    })

  it('shows the descendants of local, singleton and sharded actors, with their activity and mailbox sizes', async () => {
    await using t = await started(
      starting((context) => {
        context.spawn(tree([1]), 'group')
        context.spawn(Behaviors.stopped, 'gone')
        const stuck = context.spawn(
          Behaviors.receive<object>(() => new Promise<never>(() => {})),
          'stuck',
        )
        for (let i = 0; i < 3; i++) stuck.tell({ type: 'Read' })
      }),
    )
    const actors = [
      await t.inspect('sharded', 'a'),
      ...(await t.inspect('single')),
      ...(await t.inspect('local')),
      ...(await t.fromEachNode()),
    ]
    expect(actors).toHaveLength(8)
    for (const each of actors) {
      expect(each).toMatchObject({ childCount: 2 })
      expect(childRows(each as ActorInspection)).toEqual([
        ['group', 'idle', '0', '0', '1'],
        ['  c0', 'idle', '0', '0', '0'],
        ['stuck', 'awaiting the promise of Read', '2', '0', '0'],
      ])
    }
  })

  it.each([
    ['wide', tree([150, 1]), 100, '150 (100 listed)', ['c99', 'idle', '0', '0', '1 (0 listed)']],
    [
      'deep',
      tree(Array(80).fill(1)),
      10,
      '1',
      [`${'  '.repeat(9)}c0`, 'idle', '0', '0', '1 (0 listed)'],
    ],
  ])(
    'lists only part of a very %s actor tree and counts the remaining actors, whichever node is asked',
    async (_shape, behavior, length, count, last) => {
      await using t = await started(behavior)
      const actors = await t.fromEachNode()
      expect(actors.map(childCountText)).toEqual([count, count, count])
      expect(childRows(actors[0]!)).toHaveLength(length)
      expect(childRows(actors[0]!).at(-1)).toEqual(last)
    },
  )

  it('returns the children as ordinary fields, which an exact-equality assertion sees', async () => {
    await using t = await started(tree([1]))
    const fields = {
      node: expect.any(String),
      activity: 'idle',
      mailboxSize: 0,
      stashSize: 0,
      timers: [],
      childCount: 1,
      children: [expect.objectContaining({ activity: 'idle', childCount: 0 })],
    }
    const stored = {
      isStored: false,
      stateBytes: 0,
      reminders: [],
      reminderCount: 0,
      outbox: [],
      outboxCount: 0,
    }
    expect(await t.inspect('single')).toStrictEqual([fields])
    expect(await t.inspect('sharded', 'a')).toEqual({ ...fields, ...stored })
  })
})

describe('the causal trace of a message that spawns a child', () => {
  type Child = (sink: ActorRef<string>) => Behavior<string>

  async function recorded(child: Child) {
    const kit = ActorTestKit.create()
    const guardian = Behaviors.receive<string>(async (message, context) => {
      await Promise.resolve()
      if (message === 'Query') context.spawn(child(context.self), 'child')
      return Behaviors.same
    })
    const system = ActorSystem.create(guardian, 'a', {
      platform: kit.system.platform,
      observer: {},
      logger: kit.system.log,
    })
    const [recorder, timeline] = [new MessageRecorder(system, 'a'), new Timeline()]
    traceMessages(system, 'a', recorder)
    recorder.collect()
    system.tell('Query')
    await kit.clock.advance(1_000)
    for (const event of recorder.collect().events) timeline.add(event)
    const all = timeline.select({ withActors: true }).entries
    const flow = timeline.select({
      withActors: true,
      withEffects: true,
      rootOf: all[0]!.seq,
    }).entries
    return { flow: flow.map(({ name }) => name), count: all.length }
  }

  const reader: Child = (sink) => starting(() => sink.tell('Read'))

  it.each<[string, Child]>([
    ["the child's setup", reader],
    ["a grandchild's setup", (sink) => starting((context) => context.spawn(reader(sink)))],
    [
      "the child's setup after a resource has opened",
      (sink) =>
        Behaviors.withResource({ open: async () => 1, close: () => {} }, () => reader(sink)),
    ],
  ])('includes the messages that are sent from %s', async (_place, child) => {
    expect((await recorded(child)).flow).toEqual(['Query', 'Read'])
  })

  it('omits the messages that the child sends when it later restarts or stops', async () => {
    let starts = 0
    const { flow, count } = await recorded((sink) =>
      Behaviors.supervise(
        Behaviors.setup<string>(({ timers }) => {
          sink.tell(++starts === 1 ? 'Started' : 'Restarted')
          timers.startSingleTimer('tick', 'Tick', 100)
          return Behaviors.receive(
            () => {
              if (starts === 1) throw new Error('once')
              return Behaviors.stopped
            },
            ({ type }) => (sink.tell(type), Behaviors.same),
          )
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    expect({ flow, count }).toEqual({ flow: ['Query', 'Started'], count: 7 })
  })
})
