import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

type Question = { readonly type: 'Question'; readonly replyTo?: ActorRef<string> }

const bug = new Error('a bug of mine')
const buggy: Behavior<Question> = Behaviors.receive(() => {
  throw bug
})

function failureOf(expectation: Promise<unknown>): Promise<unknown> {
  return expectation.then(
    () => undefined,
    (error: unknown) => error,
  )
}

describe('the timeout error of a test in which an actor has thrown', () => {
  it("names the failed actor, and has the actor's error as its cause, when a probe times out", async () => {
    await using kit = ActorTestKit.create({ waitMs: 20 })
    const probe = kit.createProbe<string>()
    kit.spawn(buggy, 'buggy').tell({ type: 'Question', replyTo: probe.ref })

    const error = await failureOf(probe.expectMessage('an answer'))

    expect(error).toMatchObject({ cause: bug })
    expect(String(error)).toContain('actors that have failed:\n  /user/buggy: a bug of mine')
  })

  it("names the failed actor and its node, and has the actor's error as its cause, when clock.until times out", async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const { system } = cluster.nodes[0]
    system.systemActorOf(buggy, 'buggy').tell({ type: 'Question' })

    const error = await failureOf(cluster.clock.until(() => false, '1s'))

    expect(error).toMatchObject({ cause: bug })
    expect(String(error)).toContain('actors that have failed:\n  a/system/buggy: a bug of mine')
  })

  it("has the actor's error as its cause when an ask fails, even if supervision resumed the actor", async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const { system } = cluster.nodes[0]
    const stubborn = Behaviors.supervise(buggy).onFailure(SupervisorStrategy.resume)
    const ref = system.systemActorOf(stubborn, 'stubborn')
    const question = (timeoutMs: number) =>
      ref.ask<string>((replyTo) => ({ type: 'Question', replyTo }), { timeoutMs })

    const error = await failureOf(cluster.run(question(1_000)))

    expect(error).toMatchObject({ code: 'HANDLER_FAILED', cause: bug })
  })
})
