import { type ActorRef, Behaviors } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { replacementInProgress } from './counter.ts'
import { speakerOn, watcherOn } from './watcher.ts'

type Hello = { readonly type: 'Hello'; readonly who: ActorRef<never> }
type Gone = { readonly type: 'Gone'; readonly who: ActorRef<never> }

describe('watching an actor on another node', () => {
  it('delivers Terminated after all messages that the actor sent (actor-ts #918)', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const watcher = watcherOn(a)
    const speaker = b.refFor(a, speakerOn(b))
    const texts = Array.from({ length: 100 }, (_, number) => `${number}`)
    watcher.watch(speaker)
    cluster.network.delay({ minMs: 5, meanExtraMs: 50 })

    speaker.tell({ type: 'Say', texts, to: watcher.ref })
    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('5s')

    expect(watcher.heard).toEqual([...texts, 'end of troupe://b:2551/system/speaker'])
  })

  it('delivers Terminated promptly if the actor has already stopped', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const watcher = watcherOn(a)
    const speaker = b.refFor(a, speakerOn(b))
    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    watcher.watch(speaker)
    await cluster.clock.advance('100ms')

    expect(watcher.heard).toEqual(['end of troupe://b:2551/system/speaker'])
  })

  it('delivers nothing after unwatch', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const watcher = watcherOn(a)
    const speaker = b.refFor(a, speakerOn(b))
    watcher.watch(speaker)
    await cluster.clock.advance('100ms')

    watcher.unwatch(speaker)
    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('5s')

    expect(watcher.heard).toEqual([])
  })

  it('delivers only one notification if watchWith is called twice with equal refs and equal messages', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const speaker = speakerOn(b)
    const heard: string[] = []
    const watcher = a.system.systemActorOf(
      Behaviors.receive<Hello | Gone>((message, context) => {
        if (message.type === 'Gone') heard.push(message.who.path)
        else context.watchWith(message.who, { type: 'Gone', who: message.who })
        return Behaviors.same
      }),
      'host',
    )
    for (let i = 0; i < 2; i++) watcher.tell({ type: 'Hello', who: b.refFor(a, speaker) })
    await cluster.clock.advance('100ms')

    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    expect(heard).toEqual(['troupe://b:2551/system/speaker'])
  })

  it("delivers Terminated when the actor's crashed node is removed, not while it is only unreachable", async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const [a, , c] = cluster.nodes
    const watcher = watcherOn(a)
    watcher.watch(c.refFor(a, speakerOn(c)))
    await cluster.clock.advance('1s')

    c.crash()
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 1)
    await cluster.clock.advance('10s')
    expect(watcher.heard).toEqual([])
    await cluster.clock.until(() => a.cluster.state.members.length === 2)
    await cluster.clock.settle()

    expect(watcher.heard).toEqual(['end of troupe://c:2551/system/speaker'])
  })

  it("delivers Terminated once the actor's node has restarted, even while the old incarnation is still a member", async () => {
    await using cluster = await replacementInProgress()
    const { a, before, watcher } = cluster
    expect(watcher.heard).toEqual(['end of troupe://c:2551/system/counter'])

    const late = watcherOn(a, 'late')
    late.watch(before.ref)
    await cluster.clock.settle()

    expect(late.heard).toEqual(watcher.heard)
    expect(watcher.heard).toHaveLength(1)
  })

  it('works for new watchers after the watching node restarts', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const speakers = ['one', 'two'].map((name) => speakerOn(a, name))
    const first = watcherOn(b)
    for (const speaker of speakers) first.watch(a.refFor(b, speaker))
    await cluster.clock.advance('1s')
    await b.restart()
    await cluster.clock.until(() => cluster.isFormed())
    const second = watcherOn(b)
    for (const speaker of speakers) second.watch(a.refFor(b, speaker))
    await cluster.clock.advance('1s')

    for (const speaker of speakers) speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('2s')

    expect(second.heard).toEqual(speakers.map(({ path }) => `end of troupe://a:2551${path}`))
    expect(first.heard).toEqual([])
  })

  it('gets every watch request acknowledged eventually, even if an acknowledgment is lost when a link breaks', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const watcher = watcherOn(a)
    watcher.watch(b.refFor(a, speakerOn(b)))
    await cluster.clock.advance('100ms')
    expect(a.cluster.metrics.unacknowledged).toBe(0)
    cluster.network.delay({ minMs: 50, meanExtraMs: 0 }, a, b)

    for (let i = 0; i < 10; i++) {
      watcher.watch(b.refFor(a, speakerOn(b, `s${i}`)))
      // The watch has arrived by then, and its acknowledgement is under way.
      await cluster.clock.advance('60ms')
      cluster.network.breakLinks(b, a)
      await cluster.clock.advance('3s')
      expect(a.cluster.metrics.unacknowledged).toBe(0)
    }
  })

  it("delivers Terminated immediately if the actor's node was removed, even on a node that joined after the removal", async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    const inC = speakerOn(c)
    const [fromA, fromB] = [c.refFor(a, inC), c.refFor(b, inC)]
    c.crash()
    await cluster.clock.until(() => a.cluster.state.members.length === 2)
    await b.restart()
    await cluster.clock.until(() => b.cluster.state.members.length === 2)
    const watcher = watcherOn(a)
    const stranger = watcherOn(b)
    const { node, localPath, uid } = fromB as unknown as Parts

    watcher.watch(fromA)
    stranger.watch(b.cluster.remoting.remoteRef(node, localPath, uid) as ActorRef<never>)
    await cluster.clock.settle()

    expect(watcher.heard).toEqual(['end of troupe://c:2551/system/speaker'])
    expect(stranger.heard).toEqual(watcher.heard)
  })

  it("causes no dead letter when the actor stops after the watcher's node was removed", async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, , c] = cluster.nodes
    const speaker = speakerOn(a)
    const watcher = watcherOn(c)
    watcher.watch(a.refFor(c, speaker))
    await cluster.clock.advance('1s')
    c.crash()
    await cluster.clock.until(() => a.cluster.state.members.length === 2)

    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    expect(a.system.deadLetters.total).toBe(0)
  })
})

interface Parts {
  readonly node: { readonly address: string; readonly uid: string }
  readonly localPath: string
  readonly uid: number
}
