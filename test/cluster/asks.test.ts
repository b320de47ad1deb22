import { type ActorError, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { linkEventsOf } from './link-observer.ts'

interface Question {
  readonly value: number
  readonly replyTo: ActorRef<number>
}

const doubling: Behavior<Question> = Behaviors.receive(({ value, replyTo }) => {
  replyTo.tell(value * 2)
  return Behaviors.same
})

/** Asks so many questions at once, and says what became of each within a second. */
async function outcomes(cluster: TestCluster, ref: ActorRef<Question>, count: number) {
  const ended: unknown[] = Array.from({ length: count }, () => 'open')
  for (let value = 0; value < count; value++) {
    const asked = ref.ask<number>((replyTo) => ({ value, replyTo }), { timeoutMs: 60_000 })
    asked.then(
      (reply) => (ended[value] = reply),
      (error: ActorError) => (ended[value] = error.code),
    )
  }
  await cluster.clock.advance('1s')
  return ended
}

const spawnOn = (node: SimulatedNode, mailboxCapacity: number): ActorRef<Question> =>
  node.system.systemActorOf(doubling, 'doubling', { mailboxCapacity })

describe('an ask to an actor on another node', () => {
  it('rejects promptly with MAILBOX_FULL if the remote mailbox is full', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const ref = b.refFor(a, spawnOn(b, 2))

    expect(await outcomes(cluster, ref, 4)).toEqual([0, 2, 'MAILBOX_FULL', 'MAILBOX_FULL'])
    expect(a.system.deadLetters.total).toBe(0)
  })

  it.each([
    ['NOT_SERIALIZABLE', () => 1],
    ['MESSAGE_TOO_LARGE', 'x'.repeat(5_000_000)],
  ])('rejects before its timeout if the request cannot be sent: %s', async (code, value) => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const ref = b.refFor(a, b.system.systemActorOf(Behaviors.ignore, 'silent')) as ActorRef<unknown>

    const asked = ref.ask((replyTo) => ({ value, replyTo }), { timeoutMs: 60_000 })
    const outcome = asked.catch((error: ActorError) => [error.code, error.message])

    expect(await cluster.run(outcome)).toEqual([code, expect.stringMatching(/sent to .*b.*silent/)])
    expect(cluster.clock.now).toBeLessThan(10_000)
  })

  it('rejects promptly with NOT_DELIVERED if the send queue of the link is full', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: { linkQueueMax: 100 } })
    const [a, b] = cluster.nodes
    const ref = b.refFor(a, spawnOn(b, 1_000))
    cluster.network.partition([a], [b])

    const ended = await outcomes(cluster, ref, 1_000)

    expect(ended.at(-1)).toBe('NOT_DELIVERED')
    expect(ended.filter((outcome) => outcome === 'open').length).toBeGreaterThanOrEqual(100)
  })

  it.each(['NodeRemoved', 'NodeRestarted'])(
    'rejects with TARGET_TERMINATED if the target node is removed or restarts while the request is still queued: %s',
    async (reason) => {
      await using cluster = await TestCluster.start({ nodes: 3 })
      const [a, b] = cluster.nodes
      const ref = b.refFor(a, spawnOn(b, 10))
      b.crash()
      await cluster.clock.advance('1s')
      const asked = ref.ask<number>((replyTo) => ({ value: 1, replyTo }), { timeoutMs: 600_000 })
      const outcome = asked.catch(({ code, message }: ActorError) => `${code}: ${message}`)

      if (reason === 'NodeRestarted') await b.start()

      const text = `${ref.path} has stopped, and did not handle object (${reason})`
      expect(await cluster.run(outcome)).toBe(`TARGET_TERMINATED: ${text}`)
      expect(cluster.clock.now).toBeLessThan(60_000)
    },
  )

  it.each(['crashes', 'loses all its links', 'leaves gracefully'])(
    'rejects with OUTCOME_UNKNOWN before its timeout if the node that received the request %s',
    async (fate) => {
      await using cluster = await TestCluster.start({ nodes: 3 })
      const [a, b, c] = cluster.nodes
      const ask = (node: SimulatedNode) => {
        const silent = node.system.systemActorOf<Question>(Behaviors.ignore, 'silent')
        return node
          .refFor(a, silent)
          .ask<number>((replyTo) => ({ value: 1, replyTo }), { timeoutMs: 600_000 })
          .catch(({ code, message }: ActorError) => `${code}: ${message}`)
      }
      const [lost, open] = [ask(b), ask(c)]
      await cluster.clock.advance('1s')

      const startedAt = cluster.clock.now
      if (fate === 'crashes') b.crash()
      else if (fate === 'leaves gracefully') await b.stop()
      else cluster.network.breakLinks(a, b)

      const text = `the node of troupe://${b.address}/system/silent is down or unreachable`
      const end = 'it may or may not have handled object. Retry only if the request is idempotent'
      expect(await cluster.run(lost)).toBe(`OUTCOME_UNKNOWN: ${text}; ${end}`)
      if (fate !== 'leaves gracefully') expect(cluster.clock.now - startedAt).toBeLessThan(100)
      await cluster.clock.advance('5m')
      expect(await Promise.race([open, Promise.resolve('open')])).toBe('open')
    },
  )

  it('receives the reply of a leaving node even if the asking node is paused during the leave', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, seed: 3 })
    const [a, b] = cluster.nodes
    const answers: (() => void)[] = []
    const slow = Behaviors.receive<Question>(({ value, replyTo }) => {
      answers.push(() => replyTo.tell(value))
      return Behaviors.same
    })
    const ref = b.refFor(a, b.system.systemActorOf(slow, 'slow'))
    const ask = (value: number) =>
      ref.ask<number>((replyTo) => ({ value, replyTo }), { timeoutMs: 600_000 })
    const asked = [ask(0), ask(1)]
    await cluster.clock.advance('1s')
    // So that there is a link for the other answer.
    answers[0]?.()
    await cluster.clock.advance('1s')
    const { coordinatedShutdown } = b.system
    let resume: (() => void) | undefined
    coordinatedShutdown.addTask('cluster-exiting-done', 'answer', () => {
      resume = a.pause()
      answers[1]?.()
    })
    // What is still under way in a simulation is lost when its process ends.
    let end = (): void => {}
    const isRead = new Promise<void>((resolve) => (end = resolve))
    coordinatedShutdown.addTask('before-actor-system-terminate', 'stay', () => isRead)

    const stopped = b.stop()
    await cluster.clock.until(() => resume !== undefined)
    await cluster.clock.advance('3s')
    resume?.()
    await cluster.clock.advance('1s')
    end()
    await stopped

    expect(await Promise.all(asked)).toEqual([0, 1])
  })

  it('rejects with SYSTEM_TERMINATED if the asking node leaves the cluster', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b] = cluster.nodes
    const ref = b.refFor(a, b.system.systemActorOf<Question>(Behaviors.ignore, 'silent'))
    const asked = ref.ask<number>((replyTo) => ({ value: 1, replyTo }), { timeoutMs: 600_000 })
    const outcome = asked.catch(({ code }: ActorError) => code)
    await cluster.clock.advance('1s')

    await a.stop()

    expect(await outcome).toBe('SYSTEM_TERMINATED')
  })

  it('rejects with OUTCOME_UNKNOWN when the target node is partitioned away and removed', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    const ref = b.refFor(a, b.system.systemActorOf<Question>(Behaviors.ignore, 'silent'))
    const asked = ref.ask<number>((replyTo) => ({ value: 1, replyTo }), { timeoutMs: 600_000 })
    const outcome = asked.catch(({ code }: ActorError) => code)
    await cluster.clock.advance('1s')

    cluster.network.isolate(b, [a, c])

    expect(await cluster.run(outcome)).toBe('OUTCOME_UNKNOWN')
    expect(cluster.clock.now).toBeLessThan(60_000)
  })

  it.each(['breaks', 'is closed as idle'])(
    'still gets its reply if the link that carried the request closes while other links to that node remain (the link %s)',
    async (fate) => {
      const settings = { idleStreamMs: fate === 'breaks' ? 300_000 : 10_000 }
      await using cluster = await TestCluster.start({ nodes: 2, settings, arbiter: false })
      const events = linkEventsOf(cluster.nodes[0])
      const [a, b] = cluster.nodes
      let answer = (): void => {}
      const slow = Behaviors.receive<Question>(({ value, replyTo }) => {
        answer = () => replyTo.tell(value)
        return Behaviors.same
      })
      const ref = b.refFor(a, b.system.systemActorOf(slow, 'slow'))
      const asked = ref.ask<number>((replyTo) => ({ value: 1, replyTo }), { timeoutMs: 600_000 })

      await cluster.clock.advance('1s')

      // What is open at the other end has gone there, and that node opens links of its own at once.
      if (fate === 'breaks') cluster.network.halfOpen(b, a)
      await cluster.clock.advance('1m')
      answer()

      expect(events.filter(({ type }) => type === 'LinkClosed').length).toBeGreaterThan(0)
      expect(await cluster.run(asked)).toBe(1)
    },
  )

  it('rejects promptly with TARGET_TERMINATED if the actor has stopped', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const local = b.system.systemActorOf<Question>(
      Behaviors.receive(() => Behaviors.stopped),
      'quitter',
    )
    const ref = b.refFor(a, local)

    // The first one was heard, and somebody else may answer it.
    expect(await outcomes(cluster, ref, 2)).toEqual(['open', 'TARGET_TERMINATED'])
    expect(await outcomes(cluster, ref, 1)).toEqual(['TARGET_TERMINATED'])
  })
})
