import {
  type ActorRef,
  type Askable,
  askAgain,
  type Behavior,
  Behaviors,
  Receptionist,
  Routers,
  ServiceKey,
} from '@troupe/actor'
import { actorTest } from '@troupe/testkit/vitest'
import { expect } from 'vitest'

type Question = { readonly replyTo: ActorRef<number> }
const question = (replyTo: ActorRef<number>): Question => ({ replyTo })

/** Hears the first `deaf` questions, and answers only later ones. */
const hardOfHearing = (deaf: number, heard = 1): Behavior<Question> =>
  Behaviors.receive<Question>(({ replyTo }) => {
    if (heard > deaf) replyTo.tell(heard)
    return hardOfHearing(deaf, heard + 1)
  })

actorTest(
  'askAgain retries after each timeout, up to the configured number of attempts',
  async ({ kit }) => {
    const patient = askAgain(kit.spawn(hardOfHearing(2)), question, {
      timeoutMs: 1_000,
      attempts: 3,
    })
    const hasty = askAgain(kit.spawn(hardOfHearing(2)), question, { timeoutMs: 1_000, attempts: 2 })
    const [answer, failure] = [patient, hasty.catch((error: unknown) => error)]

    await kit.clock.advance('3s')

    expect(await answer).toBe(3)
    expect(await failure).toMatchObject({
      code: 'ASK_TIMED_OUT',
      message: expect.stringMatching(/^asked 2 times: .* did not answer object within 1000 ms/),
    })
  },
)

actorTest(
  'askAgain does not retry a stopped target, and rejects attempts: 0 as invalid',
  async ({ kit }) => {
    const ref = kit.spawn(hardOfHearing(0))
    await kit.stop(ref)
    let attempts = 0
    const gone: Askable<Question> = {
      ask: (create, options) => {
        attempts++
        return ref.ask(create, options)
      },
    }

    const ask = (most: number) => askAgain(gone, question, { timeoutMs: 1_000, attempts: most })
    await expect(ask(5)).rejects.toMatchObject({ code: 'TARGET_TERMINATED' })
    await expect(ask(0)).rejects.toMatchObject({ code: 'INVALID_SETTING' })

    expect(attempts).toBe(1)
  },
)

actorTest(
  'askAgain retries a router without routees, one attempt per timeout period, until a routee registers or the attempts run out',
  async ({ kit }) => {
    const key = ServiceKey.create<Question>('hearing')
    const group = kit.spawn(Routers.group(key))
    const ask = (attempts: number) =>
      askAgain(group, question, { timeoutMs: 1_000, attempts }).catch((error: unknown) => error)
    const [patient, hasty] = [ask(3), ask(2)]

    await kit.clock.advance('1500ms')
    Receptionist.get(kit.system).register(key, kit.spawn(hardOfHearing(0)))
    await kit.clock.advance('500ms')

    expect(await patient).toBe(1)
    expect(await hasty).toMatchObject({
      code: 'NO_ROUTEES',
      message: expect.stringMatching(/^asked 2 times: .* has no routees/),
    })
  },
)

actorTest(
  'askAgain waits for the rest of the timeout before it retries an attempt that failed early',
  async ({ kit }) => {
    const heard: Question[] = []
    const ref = kit.spawn(
      Behaviors.receive<Question>((message) => {
        heard.push(message)
        return Behaviors.same
      }),
    )
    const asked = askAgain(ref, question, { timeoutMs: 1_000, attempts: 2 })
    await kit.clock.advance(600)
    kit.system.deadLetters.drop(heard[0], ref, 'StashFull')

    await kit.clock.advance(399)
    expect(heard).toHaveLength(1)
    await kit.clock.advance(1)
    heard[1]?.replyTo.tell(2)

    expect(await asked).toBe(2)
  },
)

actorTest(
  'askAgain stops waiting to retry when the signal is aborted or the system terminates',
  async ({ kit }) => {
    const group = kit.spawn(Routers.group(ServiceKey.create<Question>('hearing')))
    const ask = (signal?: AbortSignal) =>
      askAgain(group, question, {
        timeoutMs: 60_000,
        attempts: 3,
        ...(signal && { signal }),
      }).catch((error: unknown) => error)
    const controller = new AbortController()
    const [aborted, open] = [ask(controller.signal), ask()]
    await kit.clock.advance('1s')

    controller.abort('enough')
    expect(await aborted).toBe('enough')
    await kit.system.terminate()

    expect(await open).toMatchObject({ code: 'TARGET_TERMINATED' })
  },
)
