import { actor, type ActorRef, Behaviors, defineApp, EntityType, refOf, request } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'

type Take = { type: 'Take'; amount: number; replyTo: ActorRef<string> }

it.for([
  ['keeps replyTo', 0, (take: Take) => take, undefined, true],
  ['keeps replyTo', 1, (take: Take) => take, undefined, true],
  ['keeps replyTo', 2, (take: Take) => take, undefined, true],
  ['has no replyTo', 0, ({ amount }: Take) => ({ amount }), 'Taken', false],
] as const)(
  'a test warns of the copy of a request only if it answers the caller: a copy that %s, asked from node %d',
  async ([, asker, copy, reply, isNamed]) => {
    using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
    const Audit = actor('audit', () => Behaviors.handle<{ type: 'Record' }>({ Record() {} }))
    const Shelf = EntityType.create('shelf', () =>
      Behaviors.handle<Take>({
        async Take(message, context) {
          refOf(context, Audit).tell({ ...copy(message), type: 'Record' })
          await new Promise((resolve) => setTimeout(resolve, 10))
          return 'Taken'
        },
      }),
    )
    const app = defineApp({ name: 'shop', actors: [Audit], entities: { Shelf } })
    const t = await testApp(app)
    expect(await request(refOf(t.nodes[asker], Shelf, '1'), { type: 'Take', amount: 1 })).toBe(
      reply,
    )
    await t.clock.advance('1s')
    await t.stop()

    expect(printed.mock.calls.join().includes('Leave replyTo out of a copy')).toBe(isNamed)
  },
)
