import { ActorTestKit } from '@troupe/testkit'
import { actor, defineApp } from 'troupe'
import { type ActorContext, type Behavior, Behaviors } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'

const broken = (): never => {
  throw new Error('no such row')
}

describe.each<[string, (context: ActorContext<unknown>) => void]>([
  ['pipeToSelf', (context) => context.pipeToSelf(Promise.resolve(), broken, broken)],
  [
    'context.ask',
    (context) =>
      context.ask(context.self, (replyTo) => ({ replyTo }), { timeoutMs: 1 }, broken, broken),
  ],
  ['a message adapter', (context) => context.messageAdapter(broken).tell(1)],
])(
  "an exception in the mapping function of %s, when the actor's signal handler ignores the failure",
  (_, convert) => {
    const ignoring: Behavior<unknown> = Behaviors.setup((context) => {
      for (let i = 0; i < 50; i++) convert(context)
      return Behaviors.receive(
        () => Behaviors.same,
        () => Behaviors.same,
      )
    })

    it('is logged only ten times when it occurs 50 times in a row', async () => {
      await using kit = ActorTestKit.create()
      kit.spawn(ignoring)
      await kit.clock.advance(10)
      expect(kit.logs.records.filter(({ level }) => level === 'warn')).toHaveLength(10)
    })

    it('is printed once in a strict test, and does not fail the test', async () => {
      using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
      await using t = await testApp(
        defineApp({ name: 'app', actors: [actor('price', () => ignoring)] }),
        { nodes: 1, strict: 'warnings' },
      )
      await t.clock.advance(10)
      expect(printed.mock.calls).toEqual([[expect.stringContaining('no such row')]])
      expect(t.errors).toEqual([])
    })
  },
)

it('testApp prints the cause of the error when an actor fails', async () => {
  using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
  const Failing = actor('failing', () => {
    throw new Error('not loaded', { cause: new Error('events are missing') })
  })
  await using t = await testApp(defineApp({ name: 'app', actors: [Failing] }), {
    nodes: 1,
    strict: false,
  })
  await t.clock.advance(10)
  expect(printed.mock.calls).toEqual([[expect.stringContaining('caused by: events are missing')]])
})
