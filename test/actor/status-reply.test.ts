import { type ActorRef, askWithStatus, type Behavior, Behaviors, StatusReply } from '@troupe/actor'
import { payloadRoundTrip } from '@troupe/cluster/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

interface Withdraw {
  readonly type: 'Withdraw'
  readonly amount: number
  readonly replyTo: ActorRef<StatusReply<number>>
}

/** An account with 100 on it. */
const account: Behavior<Withdraw> = Behaviors.receive(({ amount, replyTo }) => {
  replyTo.tell(
    amount <= 100 ? StatusReply.success(100 - amount) : StatusReply.error('there is only 100'),
  )
  return Behaviors.same
})

const withdraw =
  (amount: number) =>
  (replyTo: ActorRef<StatusReply<number>>): Withdraw => ({ type: 'Withdraw', amount, replyTo })

describe('StatusReply', () => {
  it('is a plain object that survives JSON and structuredClone', () => {
    const replies = [StatusReply.success({ left: 1 }), StatusReply.error('no')]

    expect(JSON.parse(JSON.stringify(replies))).toEqual(replies)
    expect(structuredClone(replies)).toEqual(replies)
    expect(replies.map((each) => Object.getPrototypeOf(each) === Object.prototype)).toEqual([
      true,
      true,
    ])
  })

  it('survives serialization between nodes, even with an actor ref in its value', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(account)
    const cross = payloadRoundTrip()
    const replies = [StatusReply.success({ account: ref, left: 1 }), StatusReply.error('no')]

    const arrived = replies.map((each) => cross(each, [ref]))

    expect(arrived).toEqual([
      { type: 'Success', value: { account: ref, left: 1 } },
      { type: 'Error', text: 'no' },
    ])
  })

  it('is a union that is discriminated by its type field', () => {
    const read = (reply: StatusReply<number>): string =>
      reply.type === 'Success' ? `value ${reply.value}` : `refused: ${reply.text}`

    expect(read(StatusReply.success(4))).toBe('value 4')
    expect(read(StatusReply.error('too much'))).toBe('refused: too much')
  })

  it('keeps only the message of an Error, without its cause or stack', () => {
    const cause = new Error('disk of 10.0.0.7 is full', { cause: new Error('secret') })

    expect(StatusReply.error(cause)).toEqual({ type: 'Error', text: 'disk of 10.0.0.7 is full' })
  })
})

describe('askWithStatus', () => {
  it('resolves with the value of a Success reply', async () => {
    await using kit = ActorTestKit.create()

    const left = askWithStatus(kit.spawn(account), withdraw(30), { timeoutMs: 100 })

    expectTypeOf(left).toEqualTypeOf<Promise<number>>()
    expect(await left).toBe(70)
    expect(kit.clock.timers.size).toBe(0)
  })

  it('rejects with STATUS_ERROR and the text of an Error reply', async () => {
    await using kit = ActorTestKit.create()

    const left = askWithStatus(kit.spawn(account), withdraw(130), { timeoutMs: 100 })

    await expect(left).rejects.toMatchObject({
      name: 'ActorError',
      code: 'STATUS_ERROR',
      message: 'there is only 100',
    })
  })

  it('rejects like a plain ask on a timeout, a stopped target or an aborted signal', async () => {
    await using kit = ActorTestKit.create()
    const silent = kit.spawn<Withdraw>(Behaviors.ignore)
    const gone = kit.spawn(account)
    await kit.stop(gone)
    const codeOf = (error: { readonly code: string }): string => error.code

    const outcomes = [
      askWithStatus(silent, withdraw(1), { timeoutMs: 100 }).catch(codeOf),
      askWithStatus(gone, withdraw(1), { timeoutMs: 100 }).catch(codeOf),
      askWithStatus(silent, withdraw(1), {
        timeoutMs: 100,
        signal: AbortSignal.abort('enough'),
      }).catch((reason: string) => reason),
    ]
    await kit.clock.advance(100)

    expect(await Promise.all(outcomes)).toEqual(['ASK_TIMED_OUT', 'TARGET_TERMINATED', 'enough'])
  })

  it("does not compile if the target's reply type is not a StatusReply", () => {
    const misuse = (ref: ActorRef<{ readonly replyTo: ActorRef<string> }>): unknown =>
      // @ts-expect-error: the target answers with text, not with a status
      askWithStatus(ref, (replyTo: ActorRef<StatusReply<number>>) => ({ replyTo }), OPTIONS)
    expectTypeOf(misuse).toBeFunction()
  })

  it('can be piped to an actor with pipeToSelf, as an alternative to context.ask with a StatusReply', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const bank = kit.spawn(account)
    type Message = 'pay' | { readonly type: 'Paid' } | { readonly type: 'Refused'; text: string }
    const refused = (text: string): Message => ({ type: 'Refused', text })
    const ref = kit.spawn(
      Behaviors.receive<Message>((message, context) => {
        if (message !== 'pay') {
          probe.ref.tell(message.type === 'Paid' ? 'paid' : message.text)
          return Behaviors.same
        }
        context.ask(
          bank,
          withdraw(500),
          OPTIONS,
          (reply: StatusReply<number>) =>
            reply.type === 'Success' ? { type: 'Paid' } : refused(reply.text),
          () => refused('no answer'),
        )
        context.pipeToSelf(
          askWithStatus(bank, withdraw(50), OPTIONS),
          () => ({ type: 'Paid' }),
          (error) => refused(String(error)),
        )
        return Behaviors.same
      }),
    )

    ref.tell('pay')

    expect((await probe.receiveMessages(2)).toSorted()).toEqual(['paid', 'there is only 100'])
  })
})

const OPTIONS = { timeoutMs: 100 }
