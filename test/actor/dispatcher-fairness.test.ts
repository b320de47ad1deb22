import { type ActorRef, ActorSystem, type Behavior, Behaviors, nodePlatform } from '@troupe/actor'
import { ActorTestKit, CapturedLogs } from '@troupe/testkit'
import { createServer, connect, type AddressInfo } from 'node:net'
import { once } from 'node:events'
import { describe, expect, it } from 'vitest'

// DispatcherSelectorSpec and fairness on the event loop: no actor starves another, none the world.

/** Tells itself the next number for ever, until it is told to stop. */
const restless = (turn: (count: number) => void = () => {}): Behavior<number | 'stop'> =>
  Behaviors.receive((message, context) => {
    if (message === 'stop') return Behaviors.stopped
    turn(message)
    context.self.tell(message + 1)
    return Behaviors.same
  })

function busySystem(count: number) {
  const kit = ActorTestKit.create({ platform: nodePlatform() })
  let turns = 0
  const refs = Array.from({ length: count }, () => kit.spawn(restless(() => turns++)))
  for (const ref of refs) ref.tell(0)
  return {
    kit,
    turns: () => turns,
    [Symbol.asyncDispose]: async () => {
      for (const ref of refs) ref.tell('stop')
      await kit.shutdown()
    },
  }
}

describe('actors that are always busy', () => {
  it('each handle the same number of messages, to within 64 out of 50,000', async () => {
    await using kit = ActorTestKit.create({ settings: { throughput: 16 } })
    const counts = Array.from({ length: 10 }, () => 0)
    let left = 50_000
    const refs = counts.map((_, index) =>
      kit.spawn(
        Behaviors.receive<ActorRef<number>>((self) => {
          counts[index]!++
          if (--left > 0) self.tell(self as never)
          return Behaviors.same
        }),
      ),
    )
    for (const ref of refs) {
      // Enough of them that each turn is used up.
      for (let i = 0; i < 32; i++) ref.tell(ref as never)
    }

    await kit.settle()

    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2 * 32)
  })

  it('do not starve another actor that serves asks', async () => {
    await using f = busySystem(64)
    const answering = f.kit.spawn(
      Behaviors.receive<ActorRef<string>>((replyTo) => {
        replyTo.tell('answer')
        return Behaviors.same
      }),
    )

    for (let i = 0; i < 100; i++) {
      expect(await answering.ask<string>((replyTo) => replyTo, { timeoutMs: 10_000 })).toBe(
        'answer',
      )
    }

    expect(f.turns()).toBeGreaterThan(100)
  })

  it('do not starve Node.js timers', async () => {
    await using f = busySystem(1_000)
    let ticks = 0

    await new Promise<void>((resolve) => {
      const timer = setInterval(() => {
        if (++ticks < 20) return
        clearInterval(timer)
        resolve()
      }, 5)
    })

    expect(ticks).toBe(20)
    expect(f.turns()).toBeGreaterThan(1_000)
  })

  it('do not starve actor timers', async () => {
    await using f = busySystem(64)
    let ticks = 0

    await new Promise<void>((resolve) => {
      f.kit.spawn(
        Behaviors.setup<'tick'>((context) => {
          context.timers.startTimerAtFixedRate('k', 'tick', 10)
          return Behaviors.receive(() => {
            if (++ticks === 10) resolve()
            return ticks < 10 ? Behaviors.same : Behaviors.stopped
          })
        }),
      )
    })

    expect(ticks).toBe(10)
  })

  it('do not starve socket I/O', async () => {
    await using f = busySystem(64)
    const server = createServer((socket) => socket.pipe(socket))
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    await once(client, 'connect')

    for (let i = 0; i < 50; i++) {
      client.write(`echo ${i}`)
      const [data] = (await once(client, 'data')) as [Buffer]
      expect(data.toString()).toBe(`echo ${i}`)
    }

    client.destroy()
    server.close()
    expect(f.turns()).toBeGreaterThan(50)
  })

  it('do not starve another actor system in the same process', async () => {
    await using f = busySystem(64)
    const other = ActorSystem.create(
      Behaviors.receive<ActorRef<string>>((replyTo) => {
        replyTo.tell('answer')
        return Behaviors.same
      }),
      'other',
      { platform: nodePlatform(), logger: new CapturedLogs().logger },
    )

    for (let i = 0; i < 50; i++) {
      expect(await other.ask<string>((replyTo) => replyTo, { timeoutMs: 10_000 })).toBe('answer')
    }

    await other.terminate()
    expect(f.turns()).toBeGreaterThan(50)
  })
})
