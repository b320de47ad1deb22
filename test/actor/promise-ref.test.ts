import { type ActorRef, ActorSystem, type Behavior, Behaviors } from '@troupe/actor'
import { internal, type PromiseRef, type SystemCore } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

interface Question {
  readonly type: 'Question'
  readonly replyTo: ActorRef<number>
}

/** An open ask, and the address its reply goes to. */
async function openAsk(kit: ActorTestKit) {
  const target = kit.createProbe<Question>()
  const outcome = target.ref
    .ask<number>((replyTo) => ({ type: 'Question', replyTo }), { timeoutMs: 100 })
    .catch((error: Error) => error.message)
  const { replyTo } = await target.expectMessage()
  return { target, outcome, replyTo, inner: internal(replyTo) as PromiseRef }
}

describe('the reply ref of an ask', () => {
  it('can be looked up by path only after it is published for remote use, and only until the reply arrives', async () => {
    await using kit = ActorTestKit.create()
    const { replyTo, inner, outcome } = await openAsk(kit)
    const system = kit.system as unknown as SystemCore
    expect([replyTo.path, inner.isPublished]).toEqual(['/temp/$ask', false])

    inner.publish()
    inner.publish()

    expect([replyTo.path, inner.isPublished]).toEqual(['/temp/q1', true])
    expect(system.find('/temp/q1')).toBe(inner)
    replyTo.tell(5)
    expect(await outcome).toBe(5)
    expect(system.find('/temp/q1')).toBeUndefined()
  })

  it('is not registered under a path if it is published after the reply has arrived', async () => {
    await using kit = ActorTestKit.create()
    const { replyTo, inner } = await openAsk(kit)
    replyTo.tell(5)

    inner.publish()

    expect([replyTo.path, inner.isPublished]).toEqual(['/temp/$ask', false])
  })

  it.each(['reply', 'timeout'])(
    'terminates when the ask ends (by %s), and notifies both current and later watchers',
    async (end) => {
      await using kit = ActorTestKit.create()
      const { replyTo } = await openAsk(kit)
      const heard: string[] = []
      const watching = (name: string, alsoUnwatch = false): Behavior<string> =>
        Behaviors.setup((context) => {
          context.watchWith(replyTo, `${name} saw it end`)
          if (alsoUnwatch) context.unwatch(replyTo)
          return Behaviors.receive((message) => {
            heard.push(message)
            return Behaviors.same
          })
        })
      for (const [name, alsoUnwatch] of [['a'], ['b'], ['c', true]] as const) {
        kit.spawn(watching(name, alsoUnwatch))
      }
      await kit.clock.advance(99)
      expect(heard).toEqual([])

      if (end === 'reply') replyTo.tell(1)
      await kit.clock.advance(1)
      kit.spawn(watching('one who came late'))
      await kit.clock.advance(1_000)

      expect(heard).toEqual(['a saw it end', 'b saw it end', 'one who came late saw it end'])
    },
  )

  it('counts as terminated once it has received its reply, so an ask sent to the reply ref fails with TARGET_TERMINATED', async () => {
    await using kit = ActorTestKit.create()
    const { replyTo } = await openAsk(kit)
    replyTo.tell(1)

    const outcome = (replyTo as ActorRef<unknown>).ask<number>(() => 2, { timeoutMs: 100 })

    await expect(outcome).rejects.toMatchObject({ code: 'TARGET_TERMINATED' })
  })

  it('equals only itself, and is printed as its path', async () => {
    await using kit = ActorTestKit.create()
    const [one, other] = [await openAsk(kit), await openAsk(kit)]

    expect(one.replyTo.equals(one.replyTo)).toBe(true)
    expect(one.replyTo.equals(other.replyTo)).toBe(false)
    expect(String(one.inner)).toBe('/temp/$ask')
    expect(JSON.stringify({ to: one.replyTo })).toBe('{"to":"/temp/$ask"}')
  })

  it('fails the ask with SYSTEM_TERMINATED if the system terminates right after the ask was made', async () => {
    const kit = ActorTestKit.create()
    const system = kit.system as unknown as SystemCore
    await kit.settle()

    const outcome = kit
      .createProbe<Question>()
      .ref.ask<number>((replyTo) => ({ type: 'Question', replyTo }), { timeoutMs: 100 })
    system.isTerminated = true

    await expect(outcome).rejects.toMatchObject({ code: 'SYSTEM_TERMINATED' })
    expect(kit.clock.timers.size).toBe(0)
    system.isTerminated = false
    await kit.shutdown()
  })

  it('accepts null as a reply', async () => {
    await using kit = ActorTestKit.create()
    const { replyTo, outcome } = await openAsk(kit)

    ;(replyTo as ActorRef<unknown>).tell(null)

    expect(await outcome).toBeNull()
  })

  it("reports the actual wait and the caller's stack trace in the timeout error when the timer fires late", async () => {
    await using kit = ActorTestKit.create()
    const { inner } = await openAsk(kit)
    const asked = ActorSystem.create(Behaviors.ignore, 'other', { platform: kit.system.platform })
    let error: Error | undefined
    const outcome = asked
      .ask<number>(
        (replyTo) => {
          void Promise.resolve().then(() => (internal(replyTo) as PromiseRef).fire(37))
          return { type: 'Question', replyTo }
        },
        { timeoutMs: 100 },
      )
      .catch((reason: Error) => (error = reason))

    await outcome

    expect(error?.message).toBe('/user did not answer Question within 100 ms (waited 137 ms)')
    expect(error?.stack).toContain('promise-ref.test.ts')
    expect(Error.stackTraceLimit).toBeGreaterThan(0)
    inner.fire()
    inner.fire()
    expect(kit.system.metrics.asksTimedOut).toBe(1)
    await asked.terminate()
  })
})
