import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { BehaviorTestKit, TestInbox } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Account =
  | { readonly type: 'Deposit'; readonly amount: number }
  | { readonly type: 'GetBalance'; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Close' }

const account = (balance = 0): Behavior<Account> =>
  Behaviors.receive((message) => {
    switch (message.type) {
      case 'Deposit':
        if (message.amount < 0) throw new RangeError(`negative amount ${message.amount}`)
        return message.amount === 0 ? Behaviors.unhandled : account(balance + message.amount)
      case 'GetBalance':
        message.replyTo.tell(balance)
        return Behaviors.same
      case 'Close':
        return Behaviors.stopped
      default:
        return message satisfies never
    }
  })

const deposit = (amount: number): Account => ({ type: 'Deposit', amount })
const failureOf = (work: () => unknown): string => {
  try {
    work()
  } catch (error) {
    expect(error).toMatchObject({ name: 'TestKitError', code: 'EXPECTATION_FAILED' })
    return (error as Error).message
  }
  throw new Error('the expectation was met')
}

describe('child actors in BehaviorTestKit', () => {
  type Parent =
    | { readonly type: 'Forward'; readonly amount: number }
    | { readonly type: 'StopChild' }
    | { readonly type: 'ChildGone' }
    | { readonly type: 'Fail' }

  const parent = (notes: string[], watches: 'no' | 'signal' | 'message' = 'no'): Behavior<Parent> =>
    Behaviors.setup((context) => {
      const child = context.spawn(account(), 'account')
      if (watches === 'signal') context.watch(child)
      if (watches === 'message') context.watchWith(child, { type: 'ChildGone' })
      return Behaviors.receive(
        (message) => {
          notes.push(message.type)
          if (message.type === 'Forward') child.tell(deposit(message.amount))
          if (message.type === 'StopChild') context.stop(child)
          if (message.type === 'Fail') throw new Error('a fault')
          return Behaviors.same
        },
        (signal) => {
          notes.push(
            signal.type === 'ChildFailed' ? `ChildFailed: ${String(signal.cause)}` : signal.type,
          )
          return Behaviors.same
        },
      )
    })

  it("have their incoming messages collected in the kit's childInbox", () => {
    const kit = BehaviorTestKit.create(parent([]))

    kit.run({ type: 'Forward', amount: 5 })

    const child = kit.childInbox<Account>('account')
    expect(child.ref.path).toBe('/user/test/account')
    child.expectMessage(deposit(5))
    child.expectNoMessage()
  })

  it('can be run one message at a time through childKit', () => {
    const kit = BehaviorTestKit.create(parent([]))
    kit.run({ type: 'Forward', amount: 5 })
    const { ref } = kit.expectEffect({ type: 'Spawned', name: 'account' })

    const child = kit.childKit<Account>(ref as ActorRef<Account>)
    child.runOne()

    child.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo })).expectMessage(5)
    expect(kit.childKit<Account>('account').ref).toBe(child.ref)
    child.run(deposit(1))
    child.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo })).expectMessage(6)
  })

  it('stop on context.stop, and send Terminated to a watching parent', () => {
    const notes: string[] = []
    const kit = BehaviorTestKit.create(parent(notes, 'signal'))

    kit.run({ type: 'StopChild' })
    expect(notes).toEqual(['StopChild'])
    kit.runOne()

    expect(notes).toEqual(['StopChild', 'Terminated'])
    expect(() => kit.childKit('account').run(deposit(1) as never)).toThrow(
      expect.objectContaining({ code: 'ACTOR_STOPPED' }),
    )
  })

  it('can be reported to their parent as terminated or failed with signal(), but only if the parent watches them', () => {
    const ended: string[] = []
    const kit = BehaviorTestKit.create(parent(ended, 'message'))
    kit.signal({ type: 'Terminated', ref: kit.childInbox('account').ref })
    expect(ended).toEqual(['ChildGone'])

    const failed: string[] = []
    const other = BehaviorTestKit.create(parent(failed, 'signal'))
    const { ref } = other.childInbox('account')
    other.signal({ type: 'ChildFailed', ref, cause: 'disk full' })
    expect(failed).toEqual(['ChildFailed: disk full'])
    expect(failureOf(() => other.signal({ type: 'Terminated', ref }))).toBe(
      'expected /user/test to watch /user/test/account, but it does not, so it would get no Terminated signal',
    )
  })

  it('send ChildFailed with the cause to a watching parent when they throw', () => {
    const notes: string[] = []
    const kit = BehaviorTestKit.create(parent(notes, 'signal'))

    expect(() => kit.childKit<Account>('account').run(deposit(-1))).toThrow('negative amount')
    kit.runOne()

    expect(notes).toEqual(['ChildFailed: RangeError: negative amount -1'])
  })

  it('are replaced by new actors when their parent restarts', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.supervise(parent([])).onFailure(SupervisorStrategy.restart()),
    )
    const first = kit.childInbox<Account>('account').ref

    kit.run({ type: 'Fail' })

    const second = kit.childInbox<Account>('account').ref
    expect(second.equals(first)).toBe(false)
    expect(() => kit.childInbox(first)).toThrow('/user/test has no child account; it has account')
    expect(kit.retrieveEffects().map(({ type }) => type)).toEqual(['Spawned', 'Failed', 'Spawned'])
  })

  it('childInbox throws NOT_OF_THIS_KIT for an unknown child name', () => {
    expect(() => BehaviorTestKit.create(account()).childInbox('x')).toThrow(
      expect.objectContaining({
        code: 'NOT_OF_THIS_KIT',
        message: '/user/test has no child x; it has none',
      }),
    )
  })
})

describe('BehaviorTestKit.signal', () => {
  it('throws DEATH_PACT if the behavior does not handle Terminated for a watched actor', () => {
    const other = TestInbox.create<never>('other')
    const kit = BehaviorTestKit.create(
      Behaviors.setup<never>((context) => {
        context.watch(other.ref)
        return Behaviors.empty
      }),
    )

    expect(() => kit.signal({ type: 'Terminated', ref: other.ref })).toThrow(
      expect.objectContaining({ code: 'DEATH_PACT' }),
    )
  })

  it('rejects ChildFailed for an actor that is not a child', () => {
    const other = TestInbox.create<never>('other')
    const kit = BehaviorTestKit.create(
      Behaviors.setup<never>((context) => {
        context.watch(other.ref)
        return Behaviors.receiveSignal(() => Behaviors.same)
      }),
    )

    expect(() => kit.signal({ type: 'ChildFailed', ref: other.ref, cause: 1 })).toThrow(
      expect.objectContaining({ code: 'NOT_OF_THIS_KIT' }),
    )
  })

  it('delivers MessageAdaptionFailure and PostStop to the behavior, and throws the cause if MessageAdaptionFailure is unhandled', () => {
    const notes: string[] = []
    const kit = BehaviorTestKit.create(
      Behaviors.receiveSignal<never>((signal) => {
        notes.push(signal.type)
        return Behaviors.same
      }),
    )

    kit.signal({ type: 'MessageAdaptionFailure', cause: new Error('no') })
    kit.signal({ type: 'PostStop' })

    expect(notes).toEqual(['MessageAdaptionFailure', 'PostStop'])
    expect(kit.isAlive).toBe(false)
    expect(() =>
      BehaviorTestKit.create(account()).signal({
        type: 'MessageAdaptionFailure',
        cause: new Error('no'),
      }),
    ).toThrow('no')
  })
})

describe('TestInbox', () => {
  it('returns messages in order, and reports the expected and actual message when an assertion fails', () => {
    const inbox = TestInbox.create<Account>('bank')
    for (const n of [1, 2, 3, 4]) inbox.ref.tell(deposit(n))
    inbox.ref.tell({ type: 'Close' })

    inbox.expectMessage(deposit(1))
    expect(failureOf(() => inbox.expectMessage(deposit(9)))).toBe(
      [
        "/user/bank expected { type: 'Deposit', amount: 9 }, but got { type: 'Deposit', amount: 2 }",
        'different:',
        '  amount: expected 9, got 2',
        'earlier messages, oldest first:',
        "  { type: 'Deposit', amount: 1 }",
        'still waiting:',
        "  { type: 'Deposit', amount: 3 }",
        "  { type: 'Deposit', amount: 4 }",
        "  { type: 'Close' }",
      ].join('\n'),
    )
    expect(failureOf(() => inbox.expectMessageType('Close'))).toContain(
      "/user/bank expected a message of type 'Close', but got { type: 'Deposit', amount: 3 }",
    )
    expect(failureOf(() => inbox.expectNoMessage())).toContain(
      "/user/bank expected no message, but got { type: 'Deposit', amount: 4 }",
    )
    expectTypeOf(inbox.expectMessageType('Close')).toEqualTypeOf<{ readonly type: 'Close' }>()
    expect(failureOf(() => inbox.receiveMessage())).toContain(
      '/user/bank expected a message, but there is none',
    )
    inbox.expectNoMessage()
    inbox.ref.tell({ type: 'Close' })
    expect(inbox.receiveAll()).toEqual([{ type: 'Close' }])
  })

  it('rejects messages of the wrong type at compile time, as does BehaviorTestKit', () => {
    const kit = BehaviorTestKit.create(account())

    expectTypeOf(kit).toEqualTypeOf<BehaviorTestKit<Account>>()
    expectTypeOf(kit.selfInbox).toEqualTypeOf<TestInbox<Account>>()
    expectTypeOf(kit.createInbox<string>().ref).toEqualTypeOf<ActorRef<string>>()
    expectTypeOf<BehaviorTestKit<'a'>>().not.toExtend<BehaviorTestKit<string>>()
    const mistakes = (): void => {
      // @ts-expect-error no message of an account
      kit.run({ type: 'Withdraw' })
      // @ts-expect-error an inbox that nobody typed takes nothing
      kit.createInbox().ref.tell('a')
      // @ts-expect-error comes with a failure only
      kit.signal({ type: 'PreRestart' })
      // @ts-expect-error the reply is no text
      kit.runAsk<string>((replyTo) => ({ type: 'GetBalance', replyTo }))
    }
    expect(mistakes).toBeTypeOf('function')
  })
})
