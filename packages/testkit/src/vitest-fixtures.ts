import { test, type TestAPI } from 'vitest'
import { ActorTestKit, type ActorTestKitOptions } from './actor-test-kit.ts'
import type { TestProbe } from './test-probe.ts'

/** The fixtures of `actorTest`. */
export interface ActorFixtures {
  /** The kit's options. Override them with `actorTest.extend({ kitOptions: { … } })`. */
  kitOptions: ActorTestKitOptions
  /** A new kit for each test, shut down afterward. */
  kit: ActorTestKit
  /** Creates probes in `kit`. */
  probe: ProbeFactory
}

/** Starts a probe. Specify the message type explicitly: `probe<Reply>()`. */
export type ProbeFactory = <M = never>(name?: string) => TestProbe<M>

/**
 * A `test` with an actor system in it:
 *
 * ```ts
 * actorTest('answers', async ({ kit, probe }) => {
 *   const answers = probe<string>()
 *   kit.spawn(greeter()).tell({ type: 'Greet', replyTo: answers.ref })
 *   await answers.expectMessage('hello')
 * })
 * ```
 */
export const actorTest: TestAPI<ActorFixtures> = test.extend<ActorFixtures>({
  kitOptions: {},
  kit: async ({ kitOptions }, use) => {
    const kit = ActorTestKit.create(kitOptions)
    try {
      await use(kit)
    } finally {
      await kit.shutdown()
    }
  },
  probe: async ({ kit }, use) => {
    await use((name) => kit.createProbe(name))
  },
})
