import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import {
  BehaviorTestKit,
  type Effect,
  type EffectOf,
  TestInbox,
  type TestProbe,
  type TimerScheduled,
} from '@troupe/testkit'
import { type ActorFixtures, actorTest } from '@troupe/testkit/vitest'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Enter = { readonly type: 'Enter'; readonly plate: string; readonly replyTo: ActorRef<Reply> }
type Leave = { readonly type: 'Leave'; readonly plate: string }
type Public = Enter | Leave
type Reply = { readonly type: 'Admitted'; readonly space: number } | { readonly type: 'Full' }

const garage: Behavior<Public> = Behaviors.receive(() => Behaviors.same)

/** Never runs what it is given: in this file the compiler is the test (`npm run types`). */
function compiles(misuse: (...given: never[]) => unknown): void {
  expectTypeOf(misuse).toBeFunction()
}

describe('the types of BehaviorTestKit', () => {
  it('accept exactly the message type of the behavior', () => {
    expectTypeOf(BehaviorTestKit.create(garage)).toEqualTypeOf<BehaviorTestKit<Public>>()
    expectTypeOf<BehaviorTestKit<Public>>().not.toExtend<BehaviorTestKit<Leave>>()
    expectTypeOf<BehaviorTestKit<Leave>>().not.toExtend<BehaviorTestKit<Public>>()
    compiles((kit: BehaviorTestKit<Public>) => {
      kit.run({ type: 'Leave', plate: 'B-TR 1' })
      // @ts-expect-error: not understood
      kit.run({ type: 'Exit', plate: 'B-TR 1' })
    })
  })

  it('require an explicit reply type for runAsk', () => {
    compiles((kit: BehaviorTestKit<Public>) => {
      const inbox = kit.runAsk<Reply>((replyTo) => ({ type: 'Enter', plate: '', replyTo }))
      expectTypeOf(inbox).toEqualTypeOf<TestInbox<Reply>>()
      // @ts-expect-error: the reply is not named
      kit.runAsk((replyTo) => ({ type: 'Enter', plate: '', replyTo }))
    })
  })

  it('narrow an effect by its type, including the message that it holds', () => {
    compiles((kit: BehaviorTestKit<Public>) => {
      const effect = kit.expectEffectType('TimerScheduled')
      expectTypeOf(effect).toEqualTypeOf<TimerScheduled<Public>>()
      expectTypeOf(effect.message).toEqualTypeOf<Public>()
      kit.expectEffect({ type: 'TimerScheduled', message: { type: 'Leave', plate: '' } })
      // @ts-expect-error: no such effect
      kit.expectEffectType('TimerStarted')
      // @ts-expect-error: not a message of the behavior
      kit.expectEffect({ type: 'TimerScheduled', message: { type: 'Exit' } })
    })
    expectTypeOf<EffectOf<Public, 'Stashed'>['message']>().toEqualTypeOf<Public>()
    compiles((effect: Effect<Public>) => (effect.type === 'Watched' ? effect.ref : undefined))
  })

  it('restrict a TestInbox to its message type, and reject an untyped inbox as replyTo', () => {
    compiles((kit: BehaviorTestKit<Public>) => {
      const inbox = TestInbox.create<Reply>()
      kit.run({ type: 'Enter', plate: '', replyTo: inbox.ref })
      expectTypeOf(inbox.receiveMessage()).toEqualTypeOf<Reply>()
      // @ts-expect-error: not typed
      kit.run({ type: 'Enter', plate: '', replyTo: TestInbox.create().ref })
      // @ts-expect-error: no such reply
      inbox.expectMessage({ type: 'Refused' })
    })
  })
})

describe('the types of the Vitest integration', () => {
  it("allow toReceive only on a probe, and only with a message of that probe's type", () => {
    compiles(async (probe: TestProbe<Reply>) => {
      await expect(probe).toReceive({ type: 'Full' })
      // @ts-expect-error: cannot come
      await expect(probe).toReceive({ type: 'Refused' })
      // @ts-expect-error: not a probe
      await expect('text').toReceive({ type: 'Full' })
    })
  })

  it('give actorTest typed kit and probe fixtures', () => {
    expectTypeOf(actorTest).toBeFunction()
    compiles(({ kit, probe }: ActorFixtures) => {
      const answers = probe<Reply>()
      expectTypeOf(answers).toEqualTypeOf<TestProbe<Reply>>()
      kit.spawn(garage).tell({ type: 'Enter', plate: '', replyTo: answers.ref })
      // @ts-expect-error: not typed
      kit.spawn(garage).tell({ type: 'Enter', plate: '', replyTo: probe().ref })
    })
  })
})
