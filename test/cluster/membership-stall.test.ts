import { type ActorRef, Behaviors } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

describe('a node that resumes after a process pause longer than the stall limit', () => {
  it('handles a remote message only after the cluster has confirmed that the node is still a member', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const [a, , c] = cluster.nodes
    const handled: string[] = []
    const worker = c.system.systemActorOf<string>(
      Behaviors.receive((message) => {
        handled.push(`${message} ${c.cluster.isFenced ? 'fenced' : 'free'}`)
        return Behaviors.same
      }),
      'worker',
    )
    const ref = c.refFor(a, worker)
    ref.tell('before')
    await cluster.clock.until(() => handled.length === 1)

    const resume = c.pause()
    await cluster.clock.advance('15s')
    ref.tell('meanwhile')
    await cluster.clock.advance('1s')
    resume()
    await cluster.clock.until(() => handled.length === 2, '5s')

    expect(handled).toEqual(['before free', 'meanwhile free'])
    expect(c.isRunning).toBe(true)
  })

  it('is not fenced if it is the only member of its cluster', async () => {
    await using cluster = await TestCluster.start({ nodes: 1, arbiter: false })
    const [a] = cluster.nodes
    const resume = a.pause()
    await cluster.clock.advance('15s')
    resume()

    expect(a.cluster.isFenced).toBe(false)
  })

  it('handles local messages while it is fenced, but defers remote messages, even those already in a mailbox', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const [a, , c] = cluster.nodes
    const handled: string[] = []
    let wakeUp = (): void => {}
    const worker = c.system.systemActorOf<string>(
      Behaviors.receive((message) => {
        handled.push(`${message} ${c.cluster.isFenced ? 'fenced' : 'free'}`)
        if (message !== 'slow') return Behaviors.same
        return new Promise((resolve) => (wakeUp = () => resolve(Behaviors.same)))
      }),
      'worker',
    )
    const ref = c.refFor(a, worker)
    for (const message of ['slow', 'second', 'third']) ref.tell(message)
    await cluster.clock.until(() => handled.length === 1)
    await cluster.clock.advance('100ms')

    const resume = c.pause()
    await cluster.clock.advance('15s')
    ref.tell('meanwhile')
    resume()
    wakeUp()
    worker.tell('own')
    await cluster.clock.until(() => handled.length === 5, '5s')

    expect(handled).toEqual([
      'slow free',
      'own fenced',
      'second free',
      'third free',
      'meanwhile free',
    ])
  })

  it("delivers Terminated for a remote actor only after that actor's messages that were deferred by the fence", async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const [a, , c] = cluster.nodes
    const speaker = a.system.systemActorOf<ActorRef<string>>(
      Behaviors.receive((listener) => {
        for (const message of ['slow', 'second', 'third']) listener.tell(message)
        return Behaviors.stopped
      }),
      'speaker',
    )
    const heard: string[] = []
    let wakeUp = (): void => {}
    const listener = c.system.systemActorOf<string>(
      Behaviors.setup((context) => {
        context.watch(a.refFor(c, speaker))
        return Behaviors.receive(
          (message) => {
            heard.push(message)
            if (message !== 'slow') return Behaviors.same
            return new Promise((resolve) => (wakeUp = () => resolve(Behaviors.same)))
          },
          (signal) => {
            heard.push(signal.type)
            return Behaviors.same
          },
        )
      }),
      'listener',
    )
    await cluster.clock.advance('100ms')
    speaker.tell(c.refFor(a, listener))
    await cluster.clock.advance('1s')

    const resume = c.pause()
    await cluster.clock.advance('15s')
    resume()
    wakeUp()
    await cluster.clock.until(() => heard.length === 4, '5s')

    expect(heard).toEqual(['slow', 'second', 'third', 'Terminated'])
  })

  it('turns its deferred remote messages into NodeStalled dead letters if it was removed during the pause', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const [a, b, c] = cluster.nodes
    const handled: string[] = []
    let wakeUp = (): void => {}
    const worker = c.system.systemActorOf<string>(
      Behaviors.receive((message) => {
        handled.push(message)
        return new Promise((resolve) => (wakeUp = () => resolve(Behaviors.same)))
      }),
      'worker',
    )
    const ref = c.refFor(a, worker)
    for (const message of ['slow', 'second', 'third']) ref.tell(message)
    await cluster.clock.until(() => handled.length === 1)
    await cluster.clock.advance('100ms')

    const { deadLetters } = c.system
    const resume = c.pause()
    await cluster.clock.until(() => b.cluster.state.members.length === 2, '90s')
    resume()
    wakeUp()
    await cluster.clock.until(() => !c.isRunning, '30s')

    expect(handled).toEqual(['slow'])
    expect(Object.fromEntries(deadLetters.counts)).toEqual({ NodeStalled: 2 })
  })
})
