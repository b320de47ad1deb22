/** A stored actor gives the same results with and without `pipelining`. */
import { CapturedLogs } from '@troupe/testkit'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorContext, type Behavior, Behaviors, SupervisorStrategy } from 'troupe/actor'
import { DurableState, Effect, EventSourced } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Command = { type: 'Write' } | number | 'Lock' | 'Unlock' | 'Watch' | 'Passivate' | 'Stop'
interface State {
  isLocked: boolean
  items: number[]
}
interface Scenario {
  commands: Command[]
  onRecovered?: (start: number) => unknown
  watchesInSetup?: boolean
  leaves?: boolean
}
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
const failThrice = (start: number): void => {
  if (start <= 3) throw new Error('not ready')
}

describe.each(
  ['DurableState', 'EventSourced'].flatMap((kind) =>
    ['sharded', 'singleton'].flatMap((host) =>
      [false, true].map((pipelining) => ({ kind, host, pipelining })),
    ),
  ),
)('a persistent actor ($host, $kind, pipelining: $pipelining)', ({ kind, host, pipelining }) => {
  async function run({ commands, onRecovered, watchesInSetup, leaves }: Scenario) {
    const seen = { stored: [] as number[], atSignal: [] as number[][], startedAt: [] as number[] }
    const watch = (context: ActorContext<Command>): void =>
      context.watch(context.spawn(Behaviors.stopped))
    const behavior = (passivate?: () => void): Behavior<Command> =>
      Behaviors.setup((context) => {
        if (watchesInSetup) watch(context)
        const options: Parameters<typeof DurableState.behavior<Command, State>>[0] = {
          id: 'list|1',
          empty: { isLocked: false, items: [] },
          pipelining,
          onRecovered: () => onRecovered?.(seen.startedAt.push(Date.now())),
          onCommand(state, command) {
            if (command === 'Lock') return Effect.persist({ ...state, isLocked: true })
            if (command === 'Unlock')
              return Effect.persist({ ...state, isLocked: false }, () => Effect.unstashAll)
            if (typeof command === 'object') return Effect.persist({ ...state }, () => {})
            if (command === 'Stop') return Effect.stop
            if (command === 'Watch') watch(context)
            if (command === 'Passivate') passivate?.()
            if (typeof command === 'string') return Effect.none
            if (state.isLocked) return Effect.stash
            return Effect.persist(
              { ...state, items: [...state.items, command] },
              ({ items }: State) => void (seen.stored = items),
            )
          },
          onSignal({ items }, { type }) {
            if (type !== 'Terminated') return Behaviors.unhandled
            seen.atSignal.push(items)
            return Behaviors.same
          },
        }
        return kind === 'DurableState'
          ? DurableState.behavior(options)
          : EventSourced.behavior<Command, State, State>({ ...options, onEvent: (_, next) => next })
      })
    const backoff = SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 5_000 })
    const Sharded = EntityType.create<Command>('sharded', (entity) =>
      Behaviors.supervise(behavior(() => entity.passivate())).onFailure(backoff),
    )
    const Single = actor<Command>('single', () => behavior(), { singleton: true })
    const app = defineApp({
      name: 'lists',
      entities: { sharded: Sharded },
      actors: host === 'sharded' ? [] : [Single],
    })
    await using t = await testApp(app, {
      nodes: 1,
      arbiter: true,
      strict: false,
      logger: new CapturedLogs().logger,
    })
    const [a] = t.nodes
    t.store.delay('200ms')
    for (const command of commands)
      (host === 'sharded' ? refOf(a, Sharded, '1') : refOf(a, Single)).tell(command)
    if (leaves) await t.clock.advance(300).then(() => a.leave())
    await t.clock.advance('25s')
    return seen
  }

  it.each<[string, Scenario]>([
    ['commands are stashed and unstashed', { commands: ['Lock', 1, 2, 'Unlock', 3] }],
    [
      'commands are stashed a second time',
      { commands: ['Lock', 'Unlock', 1, 'Lock', 2, 'Unlock', 3] },
    ],
    ['passivation is requested', { commands: ['Passivate', 'Lock', 1, 2, 3, 'Unlock'] }],
    ['the node leaves', { commands: ['Lock', 1, 2, 3, 'Unlock'], leaves: true }],
    ['the actor stops itself', { commands: [1, 'Lock', 2, 3, 'Unlock', 'Stop', 4] }],
    ['the first starts fail', { commands: [1, 2, 3], onRecovered: failThrice }],
  ])('stores its commands in the order sent (scenario: %s)', async (_, scenario) => {
    expect((await run(scenario)).stored).toEqual([1, 2, 3])
  })

  it('runs writes with a callback one at a time while a command is stashed', async () => {
    const writes = Array.from({ length: 500 }, () => ({ type: 'Write' }) as const)
    const commands: Command[] = ['Lock', 1, ...writes, 'Unlock', 2]
    expect((await run({ commands })).stored).toEqual([])
  })

  it('passes onSignal a state that includes all commands queued before the signal', async () => {
    expect((await run({ commands: [1, 'Watch', 2] })).atSignal).toEqual([[1, 2]])
  })

  it('receives Terminated for an actor that it began to watch before its state was loaded', async () => {
    expect(await run({ commands: [1], watchesInSetup: true })).toMatchObject({
      stored: [1],
      atSignal: { length: 1 },
    })
  })

  it('restarts with a growing backoff while an async onRecovered rejects', async () => {
    const onRecovered = (start: number) => sleep(1).then(() => failThrice(start - 2))
    const { stored, startedAt } = await run({ commands: [1, 2], onRecovered })
    expect(stored).toEqual([1, 2])
    expect(startedAt).toHaveLength(6)
    expect(startedAt[5]! - startedAt[4]!).toBeGreaterThanOrEqual(1_600)
  })

  it('waits for an async onRecovered before it handles commands', async () => {
    const scenario = { commands: [1], onRecovered: () => sleep(28_000) }
    expect((await run(scenario)).stored).toEqual([])
  })
})
