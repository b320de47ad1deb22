import { Behaviors, defineApp, EntityType, request } from 'troupe'
import type { ActorRef } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Command = { type: 'Start'; replyTo: ActorRef<'ok'> } | { type: 'Check' }

describe('the receive timeout of a sharded actor', () => {
  it('delays passivation until it has fired once', async () => {
    const seen: string[] = []
    const session = EntityType.create<Command>('session', () =>
      Behaviors.setup((context) => {
        context.setReceiveTimeout(600_000, { type: 'Check' })
        return Behaviors.receive(
          (command) => (
            seen.push(command.type),
            command.type === 'Start' && command.replyTo.tell('ok'),
            Behaviors.same
          ),
          ({ type }) => (seen.push(type), Behaviors.same),
        )
      }),
    )
    await using t = await testApp(defineApp({ name: 'shop', entities: { session } }), { nodes: 1 })
    await request(t.client.session('a'), { type: 'Start' })

    await t.clock.advance('9m')
    expect(seen).toEqual(['Start'])
    await t.clock.advance('6m')
    expect(seen).toEqual(['Start', 'Check', 'PostStop'])
  })
})

describe('a timer that a new instance starts', () => {
  it.each([
    ['has the key of one', 'deadline', ['deadline', 'early']],
    ['has another key', 'restored', ['deadline', 'early']],
    ['has another key, and the earlier one moves first', 'restored', ['early', 'deadline']],
  ])(
    'replaces only one of two moved timers with equal messages, if it %s',
    async (_, key, order) => {
      const seconds: number[] = []
      let startedAt: number | undefined
      const lobby = EntityType.create<Command>('lobby', () =>
        Behaviors.setup(({ timers, system }) => {
          const sinceMs = () => system.platform.clock.wallMs() - startedAt!
          if (startedAt !== undefined)
            timers.startSingleTimer(key, { type: 'Check' }, 100_000 - sinceMs())
          return Behaviors.handle({
            Start() {
              startedAt = system.platform.clock.wallMs()
              for (const each of order)
                timers.startSingleTimer(
                  each,
                  { type: 'Check' },
                  each === 'early' ? 60_000 : 100_000,
                )
              return 'ok'
            },
            Check: () => void seconds.push(Math.round(sinceMs() / 1_000)),
          })
        }),
      )
      const app = defineApp({ name: 'game', entities: { lobby } })
      await using t = await testApp(app, { nodes: 2 })
      await request(t.client.lobby('a'), { type: 'Start' })

      await t.deploy(app)
      await t.clock.advance('2m')

      expect(seconds).toEqual([60, 100])
    },
  )
})
