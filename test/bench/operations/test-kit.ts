import { Behaviors } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { ActorTestKit, BehaviorTestKit, TestInbox } from 'troupe/testkit'
import { verify } from '../harness/measure.ts'
import { echo } from './actors.ts'
import { emitToAll, jsonItem, jsonItems, mapFill, oneTurn } from './baselines.ts'
import { constant, fill, group, item, linear, names, pick, times } from './operation.ts'
import { shopApp, work } from './shop-app.ts'

const openKit = (scope: AsyncDisposableStack) => scope.use(ActorTestKit.create())
const openApp = async (scope: AsyncDisposableStack) =>
  scope.adopt(await testApp(shopApp), (t) => t.stop())

/** Returns a test whose shops `keys` have each had one call. */
async function withShops(keys: readonly string[], scope: AsyncDisposableStack) {
  const t = await openApp(scope)
  await fill(keys.length, (i) => t.client.shop(keys[i]!).touch())
  return t
}

export const testKit = group('test-kit', () => {}, [
  linear('probe, expect each message', 100, emitToAll, (size, scope) => {
    const probe = openKit(scope).createProbe<number>()
    return async () => {
      times(size, (n) => probe.ref.tell(n))
      for (let n = 0; n < size; n++) await probe.expectMessage(n)
    }
  }),
  linear('probe, expect a message of items', 10, jsonItems, (size, scope) => {
    const [probe, sent, expected] = [
      openKit(scope).createProbe<unknown>(),
      times(size, item),
      times(size, item),
    ]
    return () => (probe.ref.tell(sent), probe.expectMessage(expected))
  }),
  constant('ActorTestKit, spawn, ask and stop among actors', 100, oneTurn, (size, scope) => {
    const kit = openKit(scope)
    const probe = kit.createProbe<number>()
    times(size, () => kit.spawn(echo))
    return async (n) => {
      const ref = kit.spawn(echo)
      ref.tell({ n, replyTo: probe.ref })
      await probe.expectMessage(n)
      await kit.stop(ref)
    }
  }),
  linear('ActorTestKit, advance over timers', 20, emitToAll, (size, scope) => {
    const kit = openKit(scope)
    const probe = kit.createProbe<number>()
    const ref = kit.spawn(
      Behaviors.receive<number>(
        (n, context) => (context.scheduleOnce(1_000 * (n + 1), probe.ref, n), Behaviors.same),
      ),
    )
    return async () => {
      times(size, (n) => ref.tell(n))
      await kit.clock.advance(1_000 * (size + 1))
      verify('last message', (await probe.receiveMessages(size)).at(-1), size - 1)
    }
  }),
  linear('BehaviorTestKit, run and expect effects', 100, mapFill, (size) => () => {
    const kit = BehaviorTestKit.create(
      Behaviors.receive<string>((name, context) => (context.spawn(echo, name), Behaviors.same)),
    )
    for (const name of names(size)) kit.run(name)
    for (const name of names(size)) kit.expectEffect({ type: 'Spawned', name })
  }),
  linear('TestInbox, expect each message', 100, mapFill, (size) => {
    const inbox = TestInbox.create<number>()
    return () => (times(size, (n) => inbox.ref.tell(n)), times(size, (n) => inbox.expectMessage(n)))
  }),
  constant('testApp, call among entities', 10, jsonItem, async (size, scope) => {
    const keys = names(size)
    const { client } = await withShops(keys, scope)
    return async (i) =>
      verify('version', await client.shop(keys[i % size]!).touch(), 2 + Math.floor(i / size))
  }),
  constant('testApp, settled and inspect among entities', 10, jsonItem, async (size, scope) => {
    const keys = names(size)
    const t = await withShops(keys, scope)
    return async (i) => (
      await t.settled(),
      verify('version', (await t.inspect('shop', pick(keys, i))).state?.version, 1)
    )
  }),
  linear('testApp, write a state of items', 10, jsonItems, async (size, scope) => {
    const shop = (await openApp(scope)).client.shop('one')
    await shop.grow('items', size)
    return async (i) => verify('version', await shop.touch(), i + 1)
  }),
  linear('testApp, advance over reminders', 3, jsonItems, async (size, scope) => {
    const t = await openApp(scope)
    return async () => {
      await t.client.shop('one').plan(names(size), 10_000)
      await t.clock.advance('20s')
      await work.take(size)
    }
  }),
])
