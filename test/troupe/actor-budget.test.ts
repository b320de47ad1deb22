import { actor, defineApp, refOf, start } from 'troupe'
import { Behaviors, nodePlatform } from 'troupe/actor'
import { memoryStore } from 'troupe/persistence'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

describe("an app's actors with slow handlers", () => {
  it('yield to the event loop after at most two 0.5 ms messages under sustained load', async () => {
    // Only the handlers advance the clock noticeably.
    let nowMs = 0
    let sinceIo = 0
    let mostSinceIo = 0
    const real = nodePlatform()
    const platform = {
      ...real,
      clock: { ...real.clock, monotonicMs: () => (nowMs += 1e-9) },
      executor: {
        soon: (turn: () => void) => real.executor.soon(turn),
        afterIo: (turn: () => void) => real.executor.afterIo(() => ((sinceIo = 0), turn())),
      },
    }
    let order = ''
    let finish = (): void => {}
    const finished = new Promise<void>((resolve) => (finish = resolve))
    const actors = ['a', 'b', 'c'].map((name) =>
      actor<{ type: 'Work' }>(name, () =>
        Behaviors.receive(() => {
          nowMs += 0.5
          // The first 100 ms keep whole turns.
          if (order.length > 250) mostSinceIo = Math.max(mostSinceIo, ++sinceIo)
          order += name
          if (order.length === 900) finish()
          return Behaviors.same
        }),
      ),
    )
    const app = defineApp({ name: 'busy', entities: {}, actors })
    const { logger } = new CapturedLogs()
    await using node = await start(app, { store: memoryStore(), platform, logger })
    await new Promise<void>((resolve) => real.executor.afterIo(resolve))

    for (const each of actors)
      for (let i = 0; i < 300; i++) refOf(node, each).tell({ type: 'Work' })
    await finished

    expect(mostSinceIo).toBe(2)
    expect(order.slice(500, 700)).not.toMatch(/(.)\1{15}/)
  })
})
