// Programs of release 0.8.0. Each passes and compiles there too.
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request, Routers } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Command = { type: 'Get' | 'Close'; replyTo: ActorRef<string> }

const longPoll = () => new Promise((resolve) => setTimeout(resolve, 20_000))
const started = (behavior: Behavior<'Poll'>): Behavior<'Poll'> =>
  Behaviors.setup(({ self }) => {
    self.tell('Poll')
    return behavior
  })
const loop = started(
  Behaviors.receive(async (poll, { self }) => {
    await longPoll()
    self.tell(poll)
    return Behaviors.same
  }),
)

const POLLERS: Record<string, Behavior<'Poll'>> = {
  'in an async handler': loop,
  'in each routee of a pool': Routers.pool(2, loop),
  'with the next poll already queued': started(
    Behaviors.receive(async (poll, { self }) => {
      self.tell(poll)
      await longPoll()
      return Behaviors.same
    }),
  ),
  'on a timer': Behaviors.setup(({ timers }) => {
    timers.startTimerAtFixedRate('poll', 'Poll', 100)
    return Behaviors.receive(() => longPoll().then(() => Behaviors.same))
  }),
  'with a pipe, beside an empty stash': started(
    Behaviors.receive((poll, context) => {
      context.stash(10)
      context.pipeToSelf(
        longPoll(),
        () => poll,
        () => poll,
      )
      return Behaviors.same
    }),
  ),
}

describe.each(Object.entries(POLLERS))('a child actor that long-polls %s', (_, poller) => {
  const parent = (close = (): void => {}): Behavior<Command> =>
    Behaviors.setup((context) => {
      context.spawn(poller)
      return Behaviors.receive(({ type, replyTo }) => {
        if (type === 'Close') close()
        replyTo.tell('ok')
        return Behaviors.same
      })
    })
  const feed = EntityType.create('feed', (entity) => parent(() => entity.passivate()))

  it('does not delay the next start of its sharded parent after passivation', async () => {
    await using t = await testApp(defineApp({ name: 'news', entities: { feed } }), { nodes: 1 })
    const ref = refOf(t.nodes[0], feed, '1')
    await request(ref, { type: 'Get' })
    await t.clock.advance('1s')
    await request(ref, { type: 'Close' })
    await t.clock.advance(10)
    expect(await request(ref, { type: 'Get' }, { timeoutMs: 500 })).toBe('ok')
  })

  it.each(['sharded', 'singleton', 'local'])(
    "does not delay the node's graceful leave (kind of parent: %s)",
    async (kind) => {
      const Listed = actor('listed', () => parent(), { singleton: kind === 'singleton' })
      const app = defineApp({
        name: 'news',
        entities: { feed },
        actors: kind === 'sharded' ? [] : [Listed],
      })
      await using t = await testApp(app, { nodes: 1 })
      if (kind === 'sharded') await request(refOf(t.nodes[0], feed, '1'), { type: 'Get' })
      await t.clock.advance('3s')
      const began = t.clock.now()
      await t.nodes[0].leave()
      expect(t.clock.now() - began).toBeLessThan(800)
    },
  )
})
