import { ActorSystem, Behaviors, type Extension } from '@troupe/actor'
import { ActorTestKit, CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

interface Clock {
  readonly hour: number
}

describe('an extension', () => {
  it('has one instance per system, shared by actors and outside callers', async () => {
    await using a = ActorTestKit.create()
    await using b = ActorTestKit.create()
    let made = 0
    const extension: Extension<Clock> = { name: 'clock', create: () => ({ hour: ++made }) }
    const seen: Clock[] = []
    a.spawn(
      Behaviors.setup((context) => {
        seen.push(context.system.extension(extension))
        return Behaviors.empty
      }),
    )
    await a.settle()

    expect(a.system.extension(extension)).toBe(seen[0])
    expect(b.system.extension(extension)).not.toBe(seen[0])
    expect(made).toBe(2)
    expectTypeOf(a.system.extension(extension)).toEqualTypeOf<Clock>()
  })

  it('is identified by its name, so that two definitions with the same name share an instance', async () => {
    await using kit = ActorTestKit.create()

    const first = kit.system.extension({ name: 'clock', create: () => ({ hour: 1 }) })

    expect(kit.system.extension({ name: 'clock', create: () => ({ hour: 2 }) })).toBe(first)
  })

  it('is created only once even if its value is undefined', async () => {
    await using kit = ActorTestKit.create()
    let made = 0
    const extension: Extension<undefined> = {
      name: 'nothing',
      create: () => void made++ as undefined,
    }

    kit.system.extension(extension)
    kit.system.extension(extension)

    expect(made).toBe(1)
  })

  it('throws EXTENSION_RECURSION if it depends on itself through another extension', async () => {
    await using kit = ActorTestKit.create()
    const chicken: Extension<unknown> = { name: 'chicken', create: (each) => each.extension(egg) }
    const egg: Extension<unknown> = { name: 'egg', create: (each) => each.extension(chicken) }

    expect(() => kit.system.extension(egg)).toThrow(
      expect.objectContaining({
        code: 'EXTENSION_RECURSION',
        message:
          'the extension egg depends on itself; remove the circular reference from its create function',
      }),
    )
  })

  it('is created again on the next access if its create function threw', async () => {
    await using kit = ActorTestKit.create()
    let tries = 0
    const extension: Extension<number> = {
      name: 'flaky',
      create: () => {
        if (++tries < 3) throw new Error('not yet')
        return tries
      },
    }

    expect(() => kit.system.extension(extension)).toThrow('not yet')
    expect(() => kit.system.extension(extension)).toThrow('not yet')
    expect(kit.system.extension(extension)).toBe(3)
  })

  it('can be replaced with a test double through registerExtension before any actor runs', async () => {
    const platform = manualPlatform()
    const extension: Extension<Clock> = {
      name: 'clock',
      create: () => {
        throw new Error('the real one needs a network')
      },
    }
    const seen: number[] = []
    const guardian = Behaviors.setup<never>((context) => {
      seen.push(context.system.extension(extension).hour)
      return Behaviors.empty
    })
    const logger = new CapturedLogs().logger
    const system = ActorSystem.create(guardian, 'sys', { platform, logger })

    system.registerExtension(extension, { hour: 12 })
    await platform.clock.settle()

    expect(seen).toEqual([12])
    await system.terminate()
  })

  it("uses the instance that its create function passes to registerExtension, rather than the function's return value", async () => {
    await using kit = ActorTestKit.create()
    const inner: Clock = { hour: 1 }
    const extension: Extension<Clock> = {
      name: 'clock',
      create: (system) => {
        system.registerExtension(extension, inner)
        return { hour: 2 }
      },
    }

    expect(kit.system.extension(extension)).toBe(inner)
    expect(kit.system.extension(extension)).toBe(inner)
  })
})
