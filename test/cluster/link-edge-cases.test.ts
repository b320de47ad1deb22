import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type ActorRef, Behaviors, type Link, type TimerTask } from '@troupe/actor'
import { type LinkEvent } from '@troupe/cluster'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { counterOn } from './counter.ts'
import { linkEventsOf, streamOf } from './link-observer.ts'
import { RawLink } from './raw-link.ts'
import { speakerOn, watcherOn } from './watcher.ts'

/** What other systems got wrong between nodes, each by the name of its report. */
describe('remoting regressions', () => {
  it.each([1, 2, 3])(
    'Terminated arrives after the last 10,000 messages of the stopped remote actor (akka #28695, #30135; seed %i)',
    async (seed) => {
      await using cluster = await TestCluster.start({ nodes: 2, seed })
      const [a, b] = cluster.nodes
      const watcher = watcherOn(a)
      const speaker = b.refFor(a, speakerOn(b))
      const texts = Array.from({ length: 10_000 }, (_, i) => `${i}`)
      watcher.watch(speaker)
      await cluster.clock.advance('100ms')
      cluster.network.delay({ minMs: 1, meanExtraMs: 30 })

      // In parts: a message of all texts would be too large.
      for (let i = 0; i < texts.length; i += 1_000) {
        speaker.tell({ type: 'Say', texts: texts.slice(i, i + 1_000), to: watcher.ref })
      }
      speaker.tell({ type: 'Stop' })
      await cluster.clock.advance('20s')

      expect(watcher.heard).toEqual([...texts, 'end of troupe://b:2551/system/speaker'])
    },
  )

  it('remote watches keep working after the watched node restarts repeatedly on the same port (akka #24847)', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    for (let life = 0; life < 3; life++) {
      const watcher = watcherOn(a, `watcher-${life}`)
      const speakers = Array.from({ length: 5 }, (_, i) => b.refFor(a, speakerOn(b, `s${i}`)))
      for (const speaker of speakers) watcher.watch(speaker)
      await cluster.clock.advance('1s')
      for (const speaker of speakers.slice(0, 3)) speaker.tell({ type: 'Stop' })
      await cluster.clock.advance('1s')
      expect(watcher.heard).toHaveLength(3)

      await b.restart()
      await cluster.clock.until(() => cluster.isFormed())
      expect(watcher.heard).toHaveLength(5)
    }
  })

  it("a late acknowledgment from a node's previous incarnation does not cancel new watches (pekko #3175, #3173)", async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    // The old incarnation has acknowledged much, and what it said last arrives late.
    const first = watcherOn(a, 'first')
    for (let i = 0; i < 20; i++) first.watch(b.refFor(a, speakerOn(b, `s${i}`)))
    cluster.network.delay({ minMs: 500, meanExtraMs: 200 }, a, b)
    await cluster.clock.advance('300ms')
    await b.restart()
    const watcher = watcherOn(a, 'second')
    const speakers = Array.from({ length: 5 }, (_, i) => b.refFor(a, speakerOn(b, `s${i}`)))
    for (const speaker of speakers) watcher.watch(speaker)
    await cluster.clock.advance('10s')
    cluster.network.heal()
    await cluster.clock.until(() => cluster.isFormed())

    for (const speaker of speakers) speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('5s')

    expect([...watcher.heard].sort()).toEqual(speakers.map(({ path }) => `end of ${path}`))
  })

  it('an ask receives its reply after each restart of the asking node (akka #29828)', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const echo = b.system.systemActorOf<Question>(
      Behaviors.receive((question) => {
        question.replyTo.tell({ type: 'Answer', text: question.text })
        return Behaviors.same
      }),
      'echo',
    )
    const asked = async (text: string): Promise<string> => {
      const answer = b
        .refFor(a, echo)
        .ask<Answer>((replyTo) => ({ type: 'Question', text, replyTo }), { timeoutMs: 2_000 })
      return (await cluster.run(answer)).text
    }

    expect(await asked('before')).toBe('before')
    for (let life = 1; life <= 3; life++) {
      await a.restart()
      await cluster.clock.until(() => cluster.isFormed())
      expect(await asked(`life ${life}`)).toBe(`life ${life}`)
    }
  })

  it.each([0, 2_000, 8_000])(
    'a node that leaves under load gets no ThisNodeQuarantined event, even if its links stay open %i ms longer (akka #31095)',
    { tags: 'long' },
    async (lingerMs) => {
      for (let seed = 1; seed <= 4; seed++) {
        await using cluster = await TestCluster.start({ nodes: 3, seed })
        const [a, b, c] = cluster.nodes
        const toC = counterOn(c, a)
        const atC = linkEventsOf(c)
        const atA = linkEventsOf(a)
        const watcher = watcherOn(c)
        for (let i = 0; i < 10; i++) watcher.watch(a.refFor(c, speakerOn(a, `s${i}`)))
        const uid = c.cluster.self.uid
        linger(c, lingerMs)

        const stopped = c.stop()
        for (let number = 0; c.isRunning && number < 2_000; number++) {
          toC.ref.tell({ number })
          await cluster.clock.advance('10ms')
        }
        await cluster.run(stopped)
        await cluster.clock.until(() => a.cluster.state.members.length === 2)
        await cluster.clock.until(() => b.cluster.state.members.length === 2)
        await cluster.clock.advance('10s')

        expect(atC.filter(({ type }) => type === 'ThisNodeQuarantined')).toEqual([])
        const quarantined = atA.filter(
          (event): event is Quarantined => event.type === 'NodeQuarantined',
        )
        expect(quarantined.map(({ node, isHarmful }) => [node.uid, isHarmful])).toEqual([
          [uid, false],
        ])
      }
    },
  )

  it('a codec that throws drops only the affected message and closes no link (pekko #3166)', async () => {
    const fragile = {
      type: 'Fragile',
      codec: {
        encode: ({ text }: Fragile) => {
          if (text === 'not this one') throw new Error('planted')
          return new TextEncoder().encode(text)
        },
        decode: (bytes: Uint8Array): Fragile => {
          const text = new TextDecoder().decode(bytes)
          if (text === 'nor that one') throw new Error('planted')
          return { type: 'Fragile', text }
        },
      },
    }
    await using cluster = await TestCluster.start({
      nodes: 2,
      settings: { messageTypes: [fragile] },
    })
    const [a, b] = cluster.nodes
    const heard: string[] = []
    const listener = b.system.systemActorOf<Fragile>(
      Behaviors.receive(({ text }) => {
        heard.push(text)
        return Behaviors.same
      }),
      'listener',
    )
    const ref = b.refFor(a, listener)
    ref.tell({ type: 'Fragile', text: 'first' })
    await cluster.clock.advance('100ms')
    const events = linkEventsOf(a)

    for (const text of ['one', 'not this one', 'two', 'nor that one', 'three']) {
      ref.tell({ type: 'Fragile', text })
    }
    await cluster.clock.advance('5s')

    expect(heard).toEqual(['first', 'one', 'two', 'three'])
    expect(a.cluster.metrics.dropped.get('NotSerializable')).toBe(1)
    expect(b.cluster.metrics.dropped.get('Undecodable')).toBe(1)
    expect(events.filter(({ type }) => type === 'LinkClosed')).toEqual([])
  })

  it(
    'more than 10,000 failed connection attempts to a crashed node do not leak links (akka #28390)',
    { tags: 'long' },
    async () => {
      await using cluster = await TestCluster.start({
        arbiter: false,
        nodes: 2,
        settings: { reconnectMs: 250, stableAfterMs: 86_400_000 },
      })
      const [a, b] = cluster.nodes
      const { ref } = counterOn(b, a)
      b.crash()
      const dialled = dialledFrom(a)
      ref.tell({ number: 1 })

      await cluster.clock.advance('30m')

      // Some 14,000 attempts later the one message waits, and nothing else does.
      expect(dialled.length).toBeGreaterThan(10_000)
      collectGarbage()
      expect(dialled.filter((link) => link.deref() !== undefined).length).toBeLessThan(20)
      expect(streamOf(a, b, 'ordinary')).toMatchObject({ queued: 1, failure: 'connection refused' })
      expect(streamOf(a, b, 'control').queued).toBeLessThan(10)
    },
  )

  it(
    'a node deletes its associations with peers that connected but never joined, once their links have closed',
    { tags: 'long' },
    async () => {
      await using cluster = await TestCluster.start({ nodes: 2 })
      const [a, b] = cluster.nodes
      const visitors = Array.from(
        { length: 50 },
        (_, i) => new RawLink(b, a, { address: `visitor-${i}:1`, uid: `${i}`, stream: 0 }),
      )
      await cluster.clock.advance('1s')
      expect(visitors.every(({ isOpen }) => isOpen)).toBe(true)
      expect(a.cluster.associations()).toHaveLength(51)

      cluster.network.breakLinks()
      await cluster.clock.advance('11m')

      expect(a.cluster.associations().map(({ address }) => address)).toEqual([b.address])
    },
  )

  it("a node that does not acknowledge a watch within watchGiveUpMs is quarantined, and its actors' watchers get Terminated", async () => {
    await using cluster = await TestCluster.start({
      arbiter: false,
      nodes: 3,
      settings: { stableAfterMs: 86_400_000, watchGiveUpMs: 20_000 },
    })
    const [a, b, c] = cluster.nodes
    const watcher = watcherOn(a)
    const speakers = Array.from({ length: 5 }, (_, i) => c.refFor(a, speakerOn(c, `s${i}`)))
    watcher.watch(speakers[0] as ActorRef<never>)
    await cluster.clock.advance('1s')
    const events = linkEventsOf(a)
    cluster.network.isolate(c, [a, b])

    for (const speaker of speakers.slice(1)) watcher.watch(speaker)
    await cluster.clock.advance('15s')
    expect(watcher.heard).toEqual([])
    await cluster.clock.advance('15s')

    expect([...watcher.heard].sort()).toEqual(speakers.map(({ path }) => `end of ${path}`))
    expect(events).toContainEqual(
      expect.objectContaining({ type: 'NodeQuarantined', node: c.cluster.self, isHarmful: true }),
    )
    // It is told as soon as it can be reached, and stops.
    const atC = linkEventsOf(c)
    cluster.network.heal()
    await cluster.clock.until(() => !c.isRunning, '120s')
    expect(atC.some(({ type }) => type === 'ThisNodeQuarantined')).toBe(true)
  })

  it('watching an actor on a node that was never reached delivers Terminated after watchGiveUpMs', async () => {
    await using cluster = await TestCluster.start({ nodes: 1, settings: { watchGiveUpMs: 20_000 } })
    const [a] = cluster.nodes
    const watcher = watcherOn(a)
    const nowhere = { address: 'nowhere:1', uid: 'nobody' }

    watcher.watch(a.cluster.remoting.remoteRef(nowhere, '/user/x', 1))
    await cluster.clock.advance('15s')
    expect(watcher.heard).toEqual([])
    await cluster.clock.advance('15s')

    expect(watcher.heard).toEqual(['end of troupe://nowhere:1/user/x'])
    expect(a.cluster.associations()).toEqual([])
  })

  it(
    'a node that leaves over 20,000 watches unacknowledged for a minute is removed, and every watch gets Terminated',
    { tags: 'long' },
    async () => {
      await using cluster = await TestCluster.start({
        arbiter: false,
        nodes: 3,
        settings: { stableAfterMs: 86_400_000 },
      })
      const [a, b, c] = cluster.nodes
      const watcher = watcherOn(a)
      cluster.network.isolate(c, [a, b])

      const { path } = c.refFor(a, speakerOn(c))
      for (let uid = 1; uid <= 20_001; uid++) {
        if (uid === 20_001) await cluster.clock.advance('61s')
        watcher.watch(a.cluster.remoting.remoteRef(c.cluster.self, '/system/speaker', uid))
      }
      await cluster.clock.advance('1s')

      expect(watcher.heard).toEqual(Array.from({ length: 20_001 }, () => `end of ${path}`))
      expect(a.cluster.metrics.dropped.get('WatchQueueFull')).toBe(1)
      await cluster.clock.until(() => a.cluster.state.members.length === 2)
    },
  )

  it(
    'bursts of 25,000 watches, unwatches and actor stops remove no member and drop no message',
    { tags: 'long' },
    async () => {
      await using cluster = await TestCluster.start({ nodes: 2 })
      const [a, b] = cluster.nodes
      const local = Array.from({ length: 25_000 }, (_, i) =>
        b.system.systemActorOf<'Stop'>(
          Behaviors.receive(() => Behaviors.stopped),
          `s${i}`,
        ),
      )
      const remote = local.map((ref) => b.refFor(a, ref))
      let ended = 0
      const watcher = a.system.systemActorOf<'watchWith' | 'unwatch' | 'Ended'>(
        Behaviors.receive((message, context) => {
          if (message === 'Ended') ended++
          else for (const ref of remote) context[message](ref, 'Ended')
          return Behaviors.same
        }),
        'watcher',
      )
      const counter = counterOn(b, a)

      for (const step of ['watchWith', 'unwatch', 'watchWith'] as const) watcher.tell(step)
      await cluster.clock.advance(0)
      counter.ref.tell({ number: 1 })
      await cluster.clock.advance('5s')
      for (const ref of local) ref.tell('Stop')
      await cluster.clock.advance('5s')

      expect([ended, counter.numbers]).toEqual([25_000, [1]])
      for (const node of [a, b]) {
        expect(node.cluster.state.members).toHaveLength(2)
        expect([...node.cluster.metrics.dropped]).toEqual([])
      }
    },
  )

  it('quarantining a node blocks messages to that incarnation, but not to a new incarnation at the same address', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, , c] = cluster.nodes
    const before = counterOn(c, a)
    a.cluster.remoting.quarantine(c.cluster.self, 'by hand')
    before.ref.tell({ number: 1 })
    await cluster.clock.advance('1s')
    expect(before.numbers).toEqual([])
    expect(a.system.deadLetters.counts.get('NodeRemoved')).toBe(1)

    await c.restart()
    await cluster.clock.until(() => cluster.isFormed())
    const after = counterOn(c, a)
    after.ref.tell({ number: 2 })
    before.ref.tell({ number: 3 })
    await cluster.clock.advance('1s')

    expect(after.numbers).toEqual([2])
    expect(before.numbers).toEqual([])
  })
})

/** Every link that `node` tries to open from now on. */
function dialledFrom({ system }: SimulatedNode): readonly WeakRef<Link>[] {
  const { network } = system.platform
  if (network === undefined) throw new Error('a simulated node has a network')
  const dialled: WeakRef<Link>[] = []
  const connect = network.connect.bind(network)
  network.connect = (...to) => {
    const link = connect(...to)
    dialled.push(new WeakRef(link))
    return link
  }
  return dialled
}

function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
}

/** Has a node that leaves keep its links for so long after the others have let it go. */
function linger({ system }: SimulatedNode, ms: number): void {
  const { timers } = system.platform
  system.coordinatedShutdown.phaseTimeout('cluster-exiting-done', ms + 3_000)
  system.coordinatedShutdown.addTask(
    'cluster-exiting-done',
    'linger',
    () =>
      new Promise((resolve) => {
        const timer = { deadlineMs: 0, previous: null, next: null, slot: -1, fire: resolve }
        timers.start(timer as unknown as TimerTask, ms)
      }),
  )
}

type Quarantined = LinkEvent & { readonly type: 'NodeQuarantined' }
interface Fragile {
  readonly type: 'Fragile'
  readonly text: string
}
interface Question {
  readonly type: 'Question'
  readonly text: string
  readonly replyTo: ActorRef<Answer>
}
interface Answer {
  readonly type: 'Answer'
  readonly text: string
}
