import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import type { ActorCell } from '@troupe/actor/spi'
import { type ClusterSettings, ClusterSingleton, localClusterSettings } from '@troupe/cluster'
import { DurableState, Effect, memoryStore, Persistence } from '@troupe/persistence'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { sleep as sleepOn } from '../actor/sleep.ts'

interface Job {
  readonly n: number
  readonly [field: string]: unknown
}

interface Tools {
  readonly context: ActorContext<Job>
  /** Records the job as handled. */
  readonly done: (job: Job) => typeof Behaviors.same
  readonly sleep: (ms: number) => Promise<void>
}

interface Options {
  readonly stopTimeoutMs?: number
  readonly stopMessage?: Job
  readonly nodes?: number
  readonly settings?: (node: SimulatedNode) => Partial<ClusterSettings>
}

const range = (count: number, from = 0) => Array.from({ length: count }, (_, i) => from + i)
const NO_SUCCESSOR = /reached no successor/

/** Node `a` runs `first`, and later nodes record each job. */
async function start(first: (tools: Tools) => Behavior<Job>, options: Options = {}) {
  const { nodes = 3, settings, ...singleton } = options
  const handled: number[] = []
  const hosts = new Set<string>()
  const refs: Record<string, ActorRef<Job>> = {}
  const logs = new CapturedLogs()
  const cluster: TestCluster = await TestCluster.start({
    nodes,
    settings: (node) => ({ ...localClusterSettings(), ...settings?.(node) }),
    logger: () => logs.logger,
    start: ({ name: node, system }) => {
      const done = ({ n }: Job) => (handled.push(n), hosts.add(node), Behaviors.same)
      const sleep = (ms: number) => sleepOn(system, ms)
      const behavior = () =>
        Behaviors.setup<Job>((context) =>
          node === 'a' ? first({ context, done, sleep }) : Behaviors.receive(done),
        )
      refs[node] = ClusterSingleton.get(system).init({ name: 'jobs', behavior, ...singleton })
    },
  })
  await cluster.clock.advance('6s')
  const tell = (from: string, numbers: readonly number[]) => {
    for (const n of numbers) refs[from]?.tell({ n })
  }
  const leave = async (index: number) => {
    await cluster.nodes[index]?.stop()
    await cluster.clock.advance('3s')
  }
  const deadLetters = cluster.nodes[0].system.deadLetters.counts
  return Object.assign(cluster, { deadLetters, handled, hosts, refs, logs, tell, leave })
}

const quick = ({ done }: Tools) => Behaviors.receive(done)
const slow = ({ done, sleep }: Tools) =>
  Behaviors.receive<Job>(async (job) => (await sleep(100), done(job)))
const stashing = ({ context }: Tools) =>
  Behaviors.receive<Job>((job) => (context.stash(100).stash(job), Behaviors.same))
const opening = (tools: Tools) =>
  Behaviors.withResource({ open: () => tools.sleep(20_000), close() {} }, () => quick(tools))
const backingOff = () =>
  Behaviors.supervise(
    Behaviors.setup<Job>(() => {
      throw new Error('not ready')
    }),
  ).onFailure(SupervisorStrategy.restartWithBackoff({ minMs: 500, maxMs: 500 }))
const closing = (tools: Tools) =>
  Behaviors.withResource({ open() {}, close: () => tools.sleep(20_000) }, () => slow(tools))

const LONG = { tags: ['long'] }

describe('singleton handover when the host node leaves', LONG, () => {
  it.each(Object.entries({ slow, stashing, opening, backingOff, closing }))(
    'forwards unhandled messages to the successor ahead of newer messages (state of the old instance: %s)',
    async (_, behavior) => {
      await using t = await start(behavior, { stopTimeoutMs: 2_000 })
      t.tell('c', range(60))
      await t.clock.advance(10)
      const stopped = t.leave(0)
      for (const n of range(40, 60)) {
        t.tell('c', [n])
        await t.clock.advance(100)
      }
      await stopped

      expect(t.handled).toEqual(range(100))
      expect(t.hosts).toContain('b')
    },
  )

  it('lets the old instance finish its running handler and handle its stopMessage, without a forced stop', async () => {
    const behavior = (tools: Tools) =>
      Behaviors.receive<Job>(async (job) => {
        if (job.n < 0) return (tools.context.log.info({}, 'obeyed'), Behaviors.stopped)
        await tools.sleep(130)
        return tools.done(job)
      })
    await using t = await start(behavior, { stopTimeoutMs: 2_000, stopMessage: { n: -1 } })
    t.tell('a', range(100))
    await t.leave(0)

    expect(t.handled).toEqual(range(100))
    expect(t.logs.matching({ pattern: /obeyed|by force/ })).toMatchObject([{ level: 'info' }])
  })

  it.each([1, 100])(
    'waits for pending pipeToSelf results, and forwards the stash in order (the instance unstashes %i at a time)',
    async (count) => {
      const behavior = ({ context, done, sleep }: Tools) => {
        const stash = context.stash(100)
        let isWorking = false
        return Behaviors.receive<Job>((job) => {
          if (job['isResult'])
            return (done(job), (isWorking = false), stash.unstash(count, Behaviors.same))
          if (isWorking) return (stash.stash(job), Behaviors.same)
          const result = () => ({ n: job.n, isResult: true })
          context.pipeToSelf(sleep(130), result, result)
          isWorking = true
          return Behaviors.same
        })
      }
      await using t = await start(behavior, { stopTimeoutMs: 2_000 })
      t.tell('c', range(60))
      await t.leave(0)

      expect(t.handled).toEqual(range(60))
      expect(t.logs.matching({ pattern: /by force/ })).toEqual([])
    },
  )

  it('forwards the stash and the mailbox after a forced stop of the instance, even if a child actor is slow to stop', async () => {
    const behavior = (tools: Tools) => {
      tools.context.spawn(closing(tools), 'connection')
      return Behaviors.receive<Job>((job) =>
        job.n < 0
          ? tools.sleep(20_000).then(() => Behaviors.same)
          : (tools.context.stash(10).stash(job), Behaviors.same),
      )
    }
    await using t = await start(behavior, { stopTimeoutMs: 2_000 })
    t.tell('c', [0, 1, -1, 2, 3])
    await t.leave(0)
    await t.clock.advance('30s')

    expect(t.handled).toEqual(range(4))
  })

  it.each(
    Object.entries({
      'its own resource': (tools: Tools) =>
        Behaviors.withResource({ open() {}, close: () => tools.sleep(20_000) }, () =>
          stashing(tools),
        ),
      'each of two resources': (tools: Tools) => {
        const resource = { open() {}, close: () => tools.sleep(20_000) }
        return Behaviors.withResource(resource, () =>
          Behaviors.withResource(resource, () => stashing(tools)),
        )
      },
      'the child of a stored instance': (tools: Tools) => {
        tools.context.spawn(closing(tools))
        Persistence.start(tools.context.system, { store: memoryStore() })
        return DurableState.behavior({
          id: 'jobs|all',
          empty: 0,
          onCommand: (_count, _job: Job) => Effect.stash,
        })
      },
    }),
  )(
    "forwards the instance's stash even if a resource or child takes long to close: %s",
    async (_, behavior) => {
      await using t = await start(behavior, { stopTimeoutMs: 2_000 })
      t.tell('c', range(3))
      await t.leave(0)

      expect(t.handled).toEqual(range(3))
    },
  )

  it('forwards the stash ahead of the mailbox if PostStop is delayed by a slow child and does not read the stash', async () => {
    const behavior = (tools: Tools) => {
      tools.context.spawn(closing(tools))
      return Behaviors.receive<Job>(
        (job) =>
          job.n < 0
            ? tools.sleep(20_000).then(() => Behaviors.same)
            : (tools.context.stash(10).stash(job), Behaviors.same),
        () => Behaviors.same,
      )
    }
    await using t = await start(behavior, { stopTimeoutMs: 2_000 })
    t.tell('c', [0, 1, -1, 2, 3])
    await t.leave(0)
    await t.clock.advance('30s')

    expect(t.handled).toEqual(range(4))
    expect(t.logs.matching({ pattern: NO_SUCCESSOR })).toEqual([])
  })

  it.each([
    ['takes the stash', 0, 24_000],
    ['crashes', 3, 30_000],
  ])(
    "lets the leaving node exit soon after the instance's slow child has stopped (the successor %s)",
    async (event, lost, withinMs) => {
      const behavior = (tools: Tools) => (tools.context.spawn(closing(tools)), stashing(tools))
      await using t = await start(behavior, { stopTimeoutMs: 2_000, nodes: 2 })
      t.tell('a', range(3))
      let hasExited = false
      const exiting = t.nodes[0].stop().then(() => (hasExited = true))
      await t.clock.advance(10_000)
      if (event === 'crashes') t.nodes[1].crash()
      await t.clock.advance(withinMs - 10_000)

      expect(hasExited).toBe(true)
      expect([t.handled.length, t.deadLetters.get('ActorStopped') ?? 0]).toEqual([3 - lost, lost])
      await exiting
    },
  )

  it('forwards only the mailbox, not the stash, if the PostStop handler has read the stash', async () => {
    const behavior = ({ context, done, sleep }: Tools) => {
      const batch = context.stash(100)
      return Behaviors.receive<Job>(
        (job) => (batch.stash(job), sleep(100).then(() => Behaviors.same)),
        () => (batch.forEach(done), Behaviors.same),
      )
    }
    await using t = await start(behavior, { stopTimeoutMs: 2_000 })
    t.tell('c', range(100))
    await t.leave(0)

    expect(t.handled).toEqual(range(100))
    expect([...t.hosts]).toEqual(['a', 'b'])
  })

  it('does not forward stashed messages that the instance has processed on receiving its stopMessage', async () => {
    const behavior = ({ context, done }: Tools) =>
      Behaviors.receive<Job>((job) => {
        if (job.n >= 0) return (context.stash(10).stash(job), Behaviors.same)
        // Not forEach, which keeps a stash from moving by itself.
        context.stash(10).forall((each: Job) => (done(each), true))
        return Behaviors.stopped
      })
    await using t = await start(behavior, { stopMessage: { n: -1 } })
    t.tell('c', range(3))
    await t.leave(0)

    expect(t.handled).toEqual(range(3))
  })

  it.each([
    [[0, 1, -1], range(2)],
    [[0, -1, -2, 1], range(2)],
  ])(
    'does not forward stashed messages that the instance has already read with forEach: %j',
    async (sent, handled) => {
      const behavior = ({ context, done }: Tools) =>
        Behaviors.receive<Job>((job) => {
          const stash = context.stash(10)
          if (job.n === -1) stash.forEach(done)
          else if (job.n === -2) stash.clear()
          else stash.stash(job)
          return Behaviors.same
        })
      await using t = await start(behavior)
      t.tell('c', sent)
      await t.leave(0)

      expect(t.handled).toEqual(handled)
    },
  )

  it.each([false, true])(
    'forwards the commands that a DurableState instance has stashed (pipelining: %s)',
    async (pipelining) => {
      await using t = await start(({ context, done }) => {
        Persistence.start(context.system, { store: memoryStore() })
        return DurableState.behavior({
          id: 'jobs|all',
          empty: 0,
          pipelining,
          onCommand: (_, job: Job) =>
            job.n >= 3 ? Effect.stash : Effect.persist(job.n, () => void done(job)),
        })
      })
      t.tell('a', range(8))
      await t.leave(0)

      expect(t.handled).toEqual(range(8))
    },
  )

  it('does not forward timer messages or messages sent directly to the ref of the instance', async () => {
    let self: ActorRef<Job> | undefined
    const behavior = (tools: Tools) => {
      self = tools.context.self
      self.tell({ n: -1 })
      tools.context.timers.startSingleTimer('tick', { n: -2 }, 100)
      return stashing(tools)
    }
    await using t = await start(behavior)
    const { node, path, uid } = { node: t.nodes[0].cluster.self, ...addressOf(self) }
    t.nodes[2].cluster.remoting.remoteRef(node, path, uid).tell({ n: -3 })
    t.tell('c', [0])
    await t.leave(0)

    expect(t.handled).toEqual([0])
    expect(t.deadLetters.get('ActorStopped')).toBe(3)
  })

  it('loses no message that is in flight on a slow link during two consecutive handovers', async () => {
    await using t = await start(quick, { nodes: 4 })
    for (const host of ['a', 'b']) t.network.delay({ minMs: 400, meanExtraMs: 0 }, host, 'd')
    const stopped = t.nodes[0].stop().then(() => t.leave(1))
    for (const n of range(400)) {
      t.tell('d', [n])
      await t.clock.advance(25)
    }
    await stopped
    await t.clock.advance('2s')

    expect(t.handled).toEqual(range(400))
    expect(t.hosts).toContain('c')
  })

  it.each([0, 2_000, 6_000])(
    'forwards the unhandled messages to the third node if the successor also leaves, %i ms after the host',
    async (laterMs) => {
      await using t = await start(closing, { stopTimeoutMs: 5_000 })
      t.tell('c', range(100))
      const stopped = t.leave(0)
      await t.clock.advance(laterMs)
      await Promise.all([stopped, t.leave(1)])

      expect(t.handled).toEqual(range(100))
      expect([...t.hosts]).toEqual(['a', 'c'])
    },
  )

  it.each([0, 2])(
    "delivers in order the messages that a singleton proxy has buffered, even if the proxy's node also leaves (node %i)",
    async (sender) => {
      await using t = await start(slow, { stopTimeoutMs: 5_000 })
      t.tell('abc'.charAt(sender), range(100))
      const stopped = t.leave(0)
      await t.clock.advance('2s')
      t.tell('abc'.charAt(sender), range(2_000, 100))
      await Promise.all([stopped, t.leave(sender)])

      expect(t.handled).toEqual(range(2_100))
    },
  )

  it("delivers the messages that a singleton proxy has buffered, even if the proxy's node leaves before the handover ends", async () => {
    await using t = await start(slow, { stopTimeoutMs: 30_000 })
    t.tell('c', range(200))
    const stopped = t.leave(0)
    await t.clock.advance('3s')
    t.tell('c', range(5, 200))
    await t.leave(2)
    expect(t.handled.length).toBeLessThan(200)
    await stopped
    await t.clock.advance('5s')

    expect(t.handled).toEqual(range(205))
  })

  it('logs a warning with the number of stashed messages if there is no successor', async () => {
    await using t = await start(stashing, { nodes: 1 })
    t.tell('a', range(3))
    await t.leave(0)

    expect(t.logs.matching({ pattern: NO_SUCCESSOR })).toMatchObject([{ fields: { messages: 3 } }])
  })

  it('drops the unhandled messages that are not serializable, and forwards the rest', async () => {
    await using t = await start(stashing)
    for (const job of [{ n: 0 }, { n: 1, callback() {} }, { n: 2 }]) t.refs['a']?.tell(job)
    await t.leave(0)

    expect(t.handled).toEqual([0, 2])
    expect(t.deadLetters.get('NotSerializable')).toBe(1)
  })

  it('logs a warning and rejects pending asks without waiting for their timeout if the last node stops', async () => {
    const hanging = () =>
      Behaviors.setup<Job>(
        ({ self }) => (self.tell({ n: -1 }), Behaviors.receive(() => new Promise(() => {}))),
      )
    await using t = await start(hanging, { nodes: 1, stopTimeoutMs: 1_000 })
    const asked = t.refs['a']?.ask((replyTo) => ({ n: 0, replyTo }), { timeoutMs: 60_000 })
    const outcome = asked?.catch(String)
    t.tell('a', [1])
    await t.leave(0)

    expect(await outcome).toContain('ActorStopped')
    expect(t.logs.matching({ pattern: NO_SUCCESSOR })).toMatchObject([
      { level: 'warn', fields: { messages: 2 } },
    ])
    expect(t.logs.matching({ pattern: /timed out/ })).toEqual([])
  })
})

describe('a singleton whose node leaves during a long pipeToSelf call', LONG, () => {
  const polling = ({ context, done, sleep }: Tools) => {
    const pipe = (ms: number, job: Job) =>
      context.pipeToSelf(
        sleep(ms),
        () => job,
        () => job,
      )
    pipe(60_000, { n: -1 })
    return Behaviors.receive<Job>((job) =>
      job['workMs'] ? (pipe(job['workMs'] as number, { n: job.n }), Behaviors.same) : done(job),
    )
  }

  it('keeps handling messages promptly until the successor takes over', async () => {
    await using t = await start(polling)
    const stopped = t.leave(0)
    for (const n of range(30)) {
      t.tell('c', [n])
      await t.clock.advance(250)
      expect(t.handled).toEqual(range(n + 1))
    }
    await stopped

    expect([...t.hosts]).toEqual(['a', 'b'])
  })

  it('finishes another pipeToSelf call that it starts during the handover, without being stopped by force', async () => {
    await using t = await start(polling)
    const stopped = t.leave(0)
    await t.clock.advance(4_500)
    t.refs['c']?.tell({ n: 0, workMs: 3_000 })
    await stopped

    expect([t.handled, [...t.hosts]]).toEqual([[0], ['a']])
    expect(t.logs.matching({ pattern: /by force/ })).toEqual([])
  })
})

describe('a singleton with no supervisor for the error that it throws', () => {
  const failingBelow = (min: number, done: Tools['done']) => (job: Job) => {
    if (job.n < min) throw new Error('bad job')
    return done(job)
  }

  it('loses only the message on which it throws', async () => {
    await using t = await start(({ done }) =>
      Behaviors.receive((job) => {
        if (job.n === 4) throw new Error('bad job')
        return done(job)
      }),
    )
    t.tell('c', range(50))
    await t.clock.advance(500)
    t.tell('c', range(50, 50))
    await t.clock.advance('3s')

    expect(t.handled).toEqual(range(100).filter((n) => n !== 4))
  })

  it('handles the remaining messages within 4 seconds after a burst of 30 messages that make it throw', async () => {
    await using t = await start(({ done }) => Behaviors.receive(failingBelow(30, done)))
    t.tell('c', range(40))
    await t.clock.advance('4s')

    expect(t.handled).toEqual(range(10, 30))
  })

  it('still handles its queued messages if its supervisor covers only another error class', async () => {
    await using t = await start(({ done }) =>
      Behaviors.supervise(Behaviors.receive(failingBelow(1, done))).onFailure(
        SupervisorStrategy.resume,
        RangeError,
      ),
    )
    t.tell('a', range(10))
    await t.clock.advance('3s')

    expect(t.handled).toEqual(range(9, 1))
  })

  it('does not reprocess a message that it stashed before throwing', async () => {
    let failures = 0
    await using t = await start(({ context }) =>
      Behaviors.receive((job) => {
        context.stash(1).stash(job)
        throw new Error(`failure ${++failures}`)
      }),
    )
    t.tell('c', [0])
    await t.clock.advance('6s')

    expect(failures).toBe(1)
  })
})

/** Publishes a local ref, as sending it to another node would. */
function addressOf(ref: ActorRef<Job> | undefined): { path: string; uid: number } {
  const cell = ref as unknown as ActorCell
  cell.publish()
  return { path: cell.path, uid: cell.uid }
}
