// Tests written for release 0.8.0. Each passes and compiles there too.
import { BehaviorTestKit } from '@troupe/testkit'
import { defineApp } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { GCounter, HybridClock } from 'troupe/crdt'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it('a strict test passes with checks and faults that have no effect', async () => {
  await using t = await testApp(defineApp({ name: 'shop' }), { nodes: 1, strict: 'warnings' })
  t.network.partition(['a'])
  expect(await t.createProbe().awaitAssert(() => false)).toBe(false)
  expect(t.errors).toEqual([])
})

it('a dependency stays open after its test', async () => {
  let closed = 0
  const deps = { pool: () => ({ [Symbol.dispose]: () => void closed++ }) }
  const t = await testApp(defineApp({ name: 'shop', deps }), { nodes: 1 })
  await t.stop()
  expect(closed).toBe(0)
})

it('a partial unstash is recorded with its plain messages', () => {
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

it('a counter keeps its snapshot, and matches by its getters', () => {
  const counter = GCounter.create(new HybridClock('a', { wallMs: () => 1 }))
  counter.increment(2)
  expect(counter).toMatchObject({ value: 2 })
  expect(counter).toMatchInlineSnapshot(`2`)
})
