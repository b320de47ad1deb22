import { defineApp } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'

type Command = { type: 'Join' | 'Close' | 'Throw'; replyTo: ActorRef<'Done'> }
const Room = EntityType.create<Command>('room', (entity) =>
  Behaviors.receive(({ type, replyTo }) => {
    if (type === 'Throw') throw new Error('the room is on fire')
    if (type === 'Close') entity.passivate()
    replyTo.tell('Done')
    return Behaviors.same
  }),
)
const app = defineApp({ name: 'chat', entities: { room: Room } })
const ignore = (): void => {}
const logger = {
  trace: ignore,
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
  child: () => logger,
}

describe('the failure report of testApp', () => {
  it('lists passivated actors with the reason for each passivation, but not an actor that stopped by throwing', async () => {
    await using t = await testApp(app, {
      nodes: 1,
      logger,
      sharding: { passivateAfterMs: 2_000 },
      strict: false,
    })
    await request(t.client.room('idle'), { type: 'Join' })
    await request(t.client.room('closed'), { type: 'Close' })
    t.client.room('burnt').tell({ type: 'Throw', replyTo: t.createProbe().ref })

    const { message } = (await t.clock.until(() => false, '5s').catch((error) => error)) as Error

    expect(message).toMatch(
      /were passivated.*\n.* ago {2}room\/closed on a, because it called passivate\(\)\n.* ago {2}room\/idle on a, because it was idle for passivateAfterMs\nlast messages/,
    )
  })

  it("includes both an actor's exception and the test's own error when `await using` disposes the app", async () => {
    using printed = vi.spyOn(console, 'error').mockImplementation(ignore)
    const test = async (): Promise<void> => {
      await using t = await testApp(app, { nodes: 1, logger, strict: 'all' })
      await request(t.client.room('r'), { type: 'Throw' }).catch(ignore)
      throw new Error('nobody replied')
    }

    const error = (await test().catch((thrown) => thrown)) as Error & { suppressed: Error }

    const shown = 'SuppressedError' in globalThis ? printed.mock.calls.join() : error.message
    expect(shown).toContain('actor room/r: Error: the room is on fire')
    expect(error.suppressed.message).toBe('nobody replied')
    await new Promise((resolve) => setImmediate(resolve))
    expect('suppressed' in Error.prototype).toBe(false)
  })
})

it.each([false, true])(
  "a test node's leave() resolves if the node crashes while leaving (real: %s)",
  async (real) => {
    await using t = await testApp(app, { nodes: 2, real })
    const leaving = t.nodes[1].leave()
    t.nodes[1].crash()

    await expect(leaving).resolves.toBeUndefined()
    expect(t.nodes[1].isRunning).toBe(false)
  },
)
