import { Behaviors } from '@troupe/actor'
import { DurableState, Effect, type OnCommand } from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import { account, type Account, persistentKit } from './account.ts'

describe('effects of a DurableState command handler', () => {
  it('Effect.stash defers commands, and Effect.unstashAll replays them before newer commands', async () => {
    await using f = persistentKit()
    type Door = { readonly type: 'Open' } | { readonly type: 'Enter'; readonly who: string }
    const entered = f.kit.createProbe<string>()
    const door = f.kit.spawn(
      DurableState.behavior<Door, { readonly isOpen: boolean }>({
        id: 'door',
        empty: { isOpen: false },
        onCommand: ({ isOpen }, command) => {
          if (command.type === 'Open') {
            return Effect.persist({ isOpen: true }, () => Effect.unstashAll)
          }
          return isOpen ? Effect.reply(entered.ref, command.who) : Effect.stash
        },
      }),
    )
    for (const who of ['ann', 'bob']) door.tell({ type: 'Enter', who })
    await entered.expectNoMessage()
    door.tell({ type: 'Open' })
    door.tell({ type: 'Enter', who: 'cat' })

    expect(await entered.receiveMessages(3)).toEqual(['ann', 'bob', 'cat'])
  })

  it('an async handler can return Effect.persist, Effect.none or Effect.unhandled, and can stop the actor after a write', async () => {
    await using f = persistentKit()
    const ref = f.kit.spawn(
      DurableState.behavior<string, number>({
        id: 'counter',
        empty: 0,
        onCommand: async (count, command) => {
          await Promise.resolve()
          if (command === 'add') return Effect.persist(count + 1, (now) => f.replies.ref.tell(now))
          if (command === 'nothing') return Effect.none
          return command === 'stop' ? Effect.persist(99, () => Effect.stop) : Effect.unhandled
        },
      }),
    )
    for (const command of ['add', 'nothing', 'what?', 'add', 'stop']) ref.tell(command)

    expect(await f.replies.receiveMessages(2)).toEqual([1, 2])
    await f.replies.expectTerminated(ref)
    expect(f.kit.unhandled.map(({ message }) => message)).toEqual(['what?'])
    expect(f.persistence.metrics.writes).toBe(3)
  })

  it('recovery does not call onCommand or cause a write when the behavior is wrapped in Behaviors.transformMessages', async () => {
    await using f = persistentKit()
    const counter = DurableState.behavior<'add', number>({
      id: 'counter',
      empty: 0,
      onCommand: (count) => Effect.persist(count + 1, (now) => f.replies.ref.tell(now)),
    })
    const ref = f.kit.spawn(Behaviors.transformMessages<number, 'add'>(counter, () => 'add'))
    await f.kit.settle()
    expect(f.persistence.metrics).toMatchObject({ recoveries: 1, writes: 0 })
    ref.tell(7)

    await f.replies.expectMessage(1)
  })

  it('returning undefined from onCommand fails the actor with INVALID_BEHAVIOR and names the entity', async () => {
    await using f = persistentKit()
    const ref = f.kit.spawn(account('account|1'))

    ref.tell({ type: 'Withdraw' } as never)
    await f.kit.settle()

    const [failed] = f.kit.logs.withPhrase('actor failed')
    expect(failed?.fields['err']).toMatchObject({
      code: 'INVALID_BEHAVIOR',
      message: expect.stringContaining('onCommand of account|1 returned undefined'),
    })
  })

  it('an unknown command that onCommand returns as is (`command satisfies never`) is unhandled, even if it looks like an effect', async () => {
    await using f = persistentKit()
    type Door = { readonly type: 'Open' } | { readonly type: 'Close' }
    const door = f.kit.spawn(
      DurableState.behavior<Door, boolean>({
        id: 'door',
        empty: false,
        onCommand: (_, command) => {
          switch (command.type) {
            case 'Open':
              return Effect.persist(true)
            case 'Close':
              return Effect.persist(false)
            default:
              return command satisfies never
          }
        },
      }),
    )

    // An effect has the same type; this command is none.
    const unknown = { type: 'Stop' } as unknown as Door
    door.tell(unknown)
    door.tell({ type: 'Open' })
    await f.kit.settle()

    expect(f.kit.unhandled.map(({ message }) => message)).toEqual([unknown])
    expect(f.persistence.metrics.writes).toBe(1)
  })

  it('Effect.persistAll makes the last of its states the current state', async () => {
    await using f = persistentKit()
    const ref = f.kit.spawn(
      DurableState.behavior<'add', number>({
        id: 'counter',
        empty: 0,
        onCommand: () => Effect.persistAll([1, 2, 3], (now) => f.replies.ref.tell(now)),
      }),
    )
    ref.tell('add')

    await f.replies.expectMessage(3)
  })

  it('the return value of an Effect.persist callback is ignored if it is not an effect', async () => {
    await using f = persistentKit()
    const heard: number[] = []
    const listener: (now: number) => void = (now) => heard.push(now)
    const ref = f.kit.spawn(
      DurableState.behavior<'add', number>({
        id: 'counter',
        empty: 0,
        onCommand: (count) => Effect.persist(count + 1, (now): void => listener(now)),
      }),
    )
    ref.tell('add')
    ref.tell('add')
    await f.kit.settle()

    expect(heard).toEqual([1, 2])
  })

  it.each<[string, OnCommand<string, number, number>]>([
    ['Persist', () => (Effect.persist<number, number>(7), Effect.none)],
    ['Persist', () => (Effect.persist<number, number>(7), Effect.persist(8))],
    ['Delete', () => (Effect.delete(), Effect.none)],
    ['Reply', (_, __, { self }) => Effect.persist(7, () => void Effect.reply(self, 'done'))],
  ])(
    'an effect that a handler creates but does not return is logged each time: %s',
    async (effect, onCommand) => {
      await using f = persistentKit()
      const ref = f.kit.spawn(DurableState.behavior({ id: 'counter', empty: 0, onCommand }))
      for (let i = 0; i < 5; i++) ref.tell('forget')
      await f.kit.settle()

      const fields = f.kit.logs
        .withPhrase(
          'effect was created but not returned, so it does nothing. Return it from the handler',
        )
        .map((line) => line.fields)
      expect(fields).toMatchObject(
        [1, 2, 3, 4, 5].map((count) => ({ id: 'counter', effect, count })),
      )
    },
  )

  it('an effect that is created in onRecovered causes the "created but not returned" log entry', async () => {
    await using f = persistentKit()
    f.kit.spawn(
      account('account|1', { onRecovered: () => Effect.persist<Account, Account>({ balance: 7 }) }),
    )
    await f.kit.settle()

    expect(
      f.kit.logs.withPhrase(
        'effect was created but not returned, so it does nothing. Return it from the handler',
      ),
    ).toHaveLength(1)
  })

  it('returning a modified copy of an effect runs the copy, and logs no "created but not returned" entry for the original', async () => {
    await using f = persistentKit()
    const ref = f.kit.spawn(
      account('account|1', {
        onCommand: () => {
          const effect = Effect.persist<Account, Account>({ balance: 3 })
          return {
            ...effect,
            afterwards: ({ balance }) => f.replies.ref.tell(balance),
          } as typeof effect
        },
      }),
    )
    f.askBalance(ref)
    await f.replies.expectMessage(3)

    expect(
      f.kit.logs.withPhrase(
        'effect was created but not returned, so it does nothing. Return it from the handler',
      ),
    ).toEqual([])
  })

  it('Effect.persist returns plain data that a test can inspect without an actor', () => {
    const effect: Effect<Account, Account> = Effect.persist({ balance: 3 })

    expect(effect).toEqual({ type: 'Persist', values: [{ balance: 3 }] })
  })
})
