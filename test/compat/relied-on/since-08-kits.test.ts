// Tests written for release 0.8.0. Each passes and compiles there too.
import { BehaviorTestKit } from '@troupe/testkit'
import type { VirtualClock } from '@troupe/testkit/cluster'
import { defineApp } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { crdtTypes, GCounter, HybridClock } from 'troupe/crdt'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it("a test with strict: 'warnings' still passes if a partition has no effect or an awaitAssert callback returns false", async () => {
  await using t = await testApp(defineApp({ name: 'shop' }), { nodes: 1, strict: 'warnings' })
  t.network.partition(['a'])
  expect(await t.createProbe().awaitAssert(() => false)).toBe(false)
  expect(t.errors).toEqual([])
})

it("testApp does not dispose of an app's dependency when the test stops", async () => {
  let closed = 0
  const deps = { pool: () => ({ [Symbol.dispose]: () => void closed++ }) }
  const t = await testApp(defineApp({ name: 'shop', deps }), { nodes: 1 })
  await t.stop()
  expect(closed).toBe(0)
})

it('BehaviorTestKit records a partial unstash as an Unstashed effect that lists the unstashed messages', () => {
  const kit = BehaviorTestKit.create(
    Behaviors.receive<string>((message, context) => {
      const stash = context.stash(10)
      if (message === 'next') return stash.unstash(1, Behaviors.ignore)
      stash.stash(message)
      return Behaviors.same
    }),
  )
  for (const message of ['a', 'b', 'next']) kit.run(message)
  expect(kit.retrieveEffects()).toContainEqual({ type: 'Unstashed', messages: ['a'] })
})

it('a GCounter matches `{ value }` in toMatchObject, and prints as its value in a snapshot', () => {
  const counter = GCounter.create(new HybridClock('a', { wallMs: () => 1 }))
  counter.increment(2)
  expect(counter).toMatchObject({ value: 2 })
  expect(counter).toMatchInlineSnapshot(`2`)
})

it("a hand-written fake of VirtualClock.until can treat its condition's result as a plain boolean", async () => {
  const results: boolean[] = []
  const clock: Pick<VirtualClock, 'until'> = {
    until: async (condition) => void results.push(condition()),
  }
  await clock.until(() => true)
  expect(results).toEqual([true])
})

it('reading the properties of any CRDT through a Proxy does not throw', () => {
  const clock = new HybridClock('page', { wallMs: () => 1 })
  for (const type of crdtTypes)
    expect(() => Object.values(new Proxy(type.create(clock), {}))).not.toThrow()
})
