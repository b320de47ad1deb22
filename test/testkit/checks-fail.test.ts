import { Behaviors } from '@troupe/actor'
import {
  ActorTestKit,
  BehaviorTestKit,
  checkSerialization,
  ManualClock,
  TestInbox,
  TestProbe,
} from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { checkSimulation } from '@troupe/testkit/simulator'
import '@troupe/testkit/vitest'
import assert from 'node:assert'
import { defineApp, entity } from 'troupe'
import { expectSteady, exploreApp, type Harness, simulateApp, testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import { actorMatchers } from '../../packages/testkit/src/vitest-matchers.ts'

type Message = { type: string }
const [A, B] = [{ type: 'A' }, { type: 'B' }]
const visit = entity('visit', { state: 0, methods: { set: (self) => (self.state = 1) } })
const app = defineApp({ name: 'checks', entities: { visit } })

/** The probe has received A if the check is to hold, and otherwise B. */
const onKit =
  (check: (probe: TestProbe<Message>, holds: boolean, kit: ActorTestKit) => unknown) =>
  async (holds: boolean) => {
    await using kit = ActorTestKit.create({ waitMs: 5 })
    const probe = kit.createProbe<Message>()
    probe.ref.tell(holds ? A : B)
    await kit.settle()
    await check(probe, holds, kit)
  }
const onSilence = (check: (probe: TestProbe<Message>, kit: ActorTestKit) => unknown) =>
  onKit((probe, holds, kit) => check(holds ? kit.createProbe() : probe, kit))
const actorThat = (stops: boolean, kit: ActorTestKit) =>
  kit.spawn(Behaviors.setup<Message>(() => (stops ? Behaviors.stopped : Behaviors.ignore)))
function inboxOf(...messages: Message[]) {
  const inbox = TestInbox.create<Message>()
  for (const message of messages) inbox.ref.tell(message)
  return inbox
}
function behaviorThat(spawns: boolean) {
  return BehaviorTestKit.create(
    Behaviors.setup<string>((context) => {
      if (spawns) context.spawn(Behaviors.empty, 'child')
      return Behaviors.receive((line) => (context.log.error({}, line), Behaviors.same))
    }),
  )
}
const onApp = (check: (t: Harness, holds: boolean) => unknown) => async (holds: boolean) => {
  await using t = await testApp(app, { nodes: 1 })
  await check(t as unknown as Harness, holds)
}
const onCluster =
  (condition: (holds: boolean) => boolean | Promise<boolean>) => async (holds: boolean) => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    await cluster.clock.until(() => condition(holds) as boolean, '1s')
  }
const ONE_SEED = { nodes: 1, seeds: 1, shrinkRunsMax: 0 }

const CHECKS: Record<string, (holds: boolean) => unknown> = {
  'TestProbe.expectMessage': onKit((probe) => probe.expectMessage(A)),
  'TestProbe.expectMessageType': onKit((probe) => probe.expectMessageType('A')),
  'TestProbe.expectMessageWhere': onKit((probe) =>
    probe.expectMessageWhere(({ type }) => type === 'A'),
  ),
  'TestProbe.expectMessageWhere, async': onKit((probe, holds) =>
    probe.expectMessageWhere((async () => holds) as never),
  ),
  'TestProbe.receiveMessage': onKit((probe, holds, kit) =>
    (holds ? probe : kit.createProbe()).receiveMessage(),
  ),
  'TestProbe.receiveMessages': onKit((probe, holds) => probe.receiveMessages(holds ? 1 : 2)),
  'TestProbe.fishForMessage': onKit((probe) =>
    probe.fishForMessage(({ type }) => (type === 'A' ? 'Complete' : 'Ignore')),
  ),
  'TestProbe.expectNoMessage': onSilence((probe) => probe.expectNoMessage()),
  'TestProbe.expectTerminated': onKit((probe, holds, kit) =>
    probe.expectTerminated(actorThat(holds, kit)),
  ),
  'TestProbe.awaitAssert': onKit((probe, holds) =>
    probe.awaitAssert(() => assert(holds, 'expected')),
  ),
  'TestProbe.within': onKit((probe, holds, kit) =>
    probe.within('2s', () => kit.clock.advance(holds ? '1s' : '3s')),
  ),
  'ManualClock.expectNoMessageFor': onSilence((probe, kit) =>
    kit.clock.expectNoMessageFor('1s', probe),
  ),
  'ManualClock.advanceUntil, async': onKit(async (_, holds, kit) =>
    assert(await kit.clock.advanceUntil((async () => holds) as never, '1s'), 'expected'),
  ),
  'ActorTestKit.expectLogs': onKit((_, holds, kit) =>
    kit.expectLogs(
      { phrase: 'true' },
      () => void setTimeout(() => kit.system.log.error({}, `${holds}`), 4),
    ),
  ),
  'TestInbox.expectMessage': (holds) => inboxOf(holds ? A : B).expectMessage(A),
  'TestInbox.expectMessageType': (holds) => inboxOf(holds ? A : B).expectMessageType('A'),
  'TestInbox.expectNoMessage': (holds) => (holds ? inboxOf() : inboxOf(A)).expectNoMessage(),
  'TestInbox.receiveMessage': (holds) => (holds ? inboxOf(A) : inboxOf()).receiveMessage(),
  'BehaviorTestKit.expectEffect': (holds) =>
    behaviorThat(true).expectEffect({ type: 'Spawned', name: holds ? 'child' : 'other' }),
  'BehaviorTestKit.expectEffectType': (holds) => behaviorThat(holds).expectEffectType('Spawned'),
  'BehaviorTestKit.expectNoEffects': (holds) => behaviorThat(!holds).expectNoEffects(),
  'BehaviorTestKit.expectLogs'(holds) {
    const kit = behaviorThat(false)
    kit.expectLogs({ phrase: 'true' }, () => kit.run(`${holds}`))
  },
  toReceive: onKit((probe) => expect(probe).toReceive(A)),
  toReceiveNothing: onSilence((probe) => expect(probe).toReceiveNothing()),
  toTerminate: onKit((probe, holds, kit) => expect(probe).toTerminate(actorThat(holds, kit))),
  toHaveReceived: onKit((probe) => expect(probe).toHaveReceived(A)),
  toHaveReceivedExactly: onKit((probe) => expect(probe).toHaveReceivedExactly([A])),
  toHaveNoDeadLetters: onKit(async (_, holds, kit) => {
    actorThat(!holds, kit).tell(A)
    await kit.settle()
    expect(kit).toHaveNoDeadLetters()
  }),
  toHaveNoUnhandled: onKit(async (_, holds, kit) => {
    kit.spawn<Message>(holds ? Behaviors.ignore : Behaviors.empty).tell(A)
    await kit.settle()
    expect(kit).toHaveNoUnhandled()
  }),
  checkSerialization: (holds) => checkSerialization({ expected: holds || (() => {}) }),
  'TestCluster clock.until': onCluster((holds) => holds),
  'TestCluster clock.until, async': onCluster(async (holds) => holds),
  'TestCluster clock.until, hanging': onCluster((holds) => holds || new Promise(() => {})),
  't.clock.until': onApp((t, holds) => t.clock.until(async () => holds, '1s')),
  't.always': onApp((t, holds) => t.always('expected', () => holds)),
  't.sometimes': onApp((t, holds) => t.sometimes('expected', () => holds)),
  't.intercept': onApp((t, holds) => {
    const held = t.intercept(A)
    t.createProbe().ref.tell(holds ? A : B)
    return held
  }),
  checkSimulation: (holds) =>
    checkSimulation('checks', ONE_SEED, async () => assert(holds, 'expected')),
  simulateApp: (holds) => simulateApp(app, ONE_SEED, async () => assert(holds, 'expected')),
  'simulateApp with NaN seeds': (holds) =>
    simulateApp(app, { nodes: 1, seeds: holds ? 1 : NaN }, async () => {}),
  exploreApp: (holds) =>
    exploreApp(app, { nodes: 1, faults: [], randomRuns: 1 }, async () => assert(holds, 'expected')),
}

it.each(Object.entries(CHECKS))(
  'the test kit assertion %s passes if its condition holds, and fails otherwise',
  async (_, check) => {
    using warn = vi.spyOn(console, 'warn')
    await check(true)
    expect(warn).not.toHaveBeenCalled()
    await expect((async () => check(false))()).rejects.toThrow(
      /expected|not within|no message matched|seeds is NaN/,
    )
  },
)

it(
  'the leak check expectSteady fails for an app that creates a new entity in every round',
  { tags: 'long' },
  async () => {
    const growing = expectSteady(app, { nodes: 1 }, (t, round) => t.client.visit(`${round}`).set())
    await expect(growing).rejects.toThrow('visit')
  },
)

it('the CHECKS table covers every expect method and matcher of the test kit', () => {
  const methods = [TestProbe, TestInbox, ActorTestKit, BehaviorTestKit, ManualClock].flatMap(
    ({ name, prototype }) =>
      Object.getOwnPropertyNames(prototype)
        .filter((key) => key.startsWith('expect'))
        .map((key) => `${name}.${key}`),
  )
  expect([...methods, ...Object.keys(actorMatchers)].filter((name) => !(name in CHECKS))).toEqual(
    [],
  )
})
