import { type ActorRef, ActorSystem, Behaviors, type Logger } from '@troupe/actor'
import { GCounter } from '@troupe/crdt'
import { afterAll, describe, expect, it } from 'vitest'
import { payloadRoundTrip } from './payload-round-trip.ts'
import { RemoteRef } from '../remote/remote-ref.ts'

const silence: Logger = {
  trace: () => {},
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silence,
}
const system = ActorSystem.create(Behaviors.empty, 'test', { logger: silence })
afterAll(() => system.terminate())

const actor = system.systemActorOf<string>(Behaviors.ignore, 'actor')
const far = new RemoteRef(
  { system, tell: () => {}, tellSystem: () => {} },
  { address: 'a:1', uid: 'uid-a' },
  '/user/far',
  7,
)

describe('payloadRoundTrip', () => {
  it('returns an equal copy of the message', () => {
    const send = payloadRoundTrip()
    const message = { type: 'Order', lines: [{ price: 1.5 }], at: new Date(5) }

    const first = send(message, [])
    const second = send(message, [])

    expect(first).toEqual(message)
    expect(first).not.toBe(message)
    expect(second).toEqual(message)
  })

  it('preserves the identity of local and remote actor refs', () => {
    const { ignoreRef } = system
    const message = { to: actor, far, deep: [{ far }], ignoreRef }

    const back = payloadRoundTrip()(message, [actor, far, ignoreRef]) as typeof message

    expect(back.to).toBe(actor)
    expect(back.far).toBe(far)
    expect(back.deep[0]?.far).toBe(far)
    expect(back.ignoreRef).toBe(ignoreRef)
  })

  it('preserves the replyTo ref of an ask, so that a reply still arrives', async () => {
    const send = payloadRoundTrip()
    let back: { readonly replyTo: ActorRef<number> } | undefined
    const answer = actor.ask<number>(
      (replyTo) => {
        back = send({ replyTo }, [replyTo]) as typeof back
        return 'question'
      },
      { timeoutMs: 1_000 },
    )

    back?.replyTo.tell(5)

    expect(await answer).toBe(5)
  })

  it('returns the same CRDT instances that were sent, even after an earlier message failed to encode', () => {
    const send = payloadRoundTrip()
    const replica = {
      id: 'r',
      stamp: () => ({ wallMs: 0, counter: 0, replica: 'r' }),
      observe: () => true,
    }
    const [one, two] = [GCounter.create(replica), GCounter.create(replica)]

    expect(() => send({ one, call: () => {} }, [])).toThrow('a function cannot be sent')
    const back = send({ two, deep: [one] }, []) as {
      readonly two: GCounter
      readonly deep: [GCounter]
    }

    expect(back.two).toBe(two)
    expect(back.deep[0]).toBe(one)
  })

  it('throws if the message contains a function, or an actor ref that was not passed in the list of refs', () => {
    const send = payloadRoundTrip()

    expect(() => send({ call: () => {} }, [])).toThrow('a function cannot be sent')
    expect(() => send({ actor }, [])).toThrow('is not among the refs of the message')
    expect(send({ type: 'Next' }, [])).toEqual({ type: 'Next' })
  })
})
