import { type ActorRef, Behaviors, Topic, type TopicCommand } from '@troupe/actor'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

/** A topic of one name on every node, and what its subscribers heard: the node and the message. */
async function topics() {
  const instances = new Map<string, ActorRef<TopicCommand<string>>>()
  const heard: string[] = []
  const cluster = await TestCluster.start({
    nodes: 3,
    start: ({ name, system }) =>
      void instances.set(name, system.systemActorOf(Topic.create<string>('fruit'), 'topic')),
  })
  const tell = (node: SimulatedNode, command: TopicCommand<string>): void =>
    instances.get(node.name)?.tell(command)
  const subscriberOn = (node: SimulatedNode): ActorRef<string> => {
    const subscriber = node.system.systemActorOf<string>(
      Behaviors.receive((message) => {
        heard.push(`${node.name} ${message}`)
        return message === 'stop' ? Behaviors.stopped : Behaviors.same
      }),
      'subscriber',
    )
    tell(node, { type: 'Subscribe', subscriber })
    return subscriber
  }
  /** Who hears a message that is published on `node`. */
  const publish = async (node: SimulatedNode, message: string): Promise<readonly string[]> => {
    heard.length = 0
    tell(node, { type: 'Publish', message })
    await cluster.clock.advance('1s')
    return heard.toSorted()
  }
  return Object.assign(cluster, { tell, subscriberOn, publish })
}

describe('a cluster-wide topic (PubSubSpec, DistributedPubSubMediatorSpec)', () => {
  it('delivers a message published on any node to each subscriber once', async () => {
    await using cluster = await topics()
    const { nodes, publish, subscriberOn } = cluster
    const [a, b, c] = nodes
    subscriberOn(a)
    subscriberOn(b)
    await cluster.clock.advance('1s')

    expect(await publish(a, 'apple')).toEqual(['a apple', 'b apple'])
    expect(await publish(b, 'pear')).toEqual(['a pear', 'b pear'])
    expect(await publish(c, 'plum')).toEqual(['a plum', 'b plum'])
  })

  it('does not deliver to subscribers that have unsubscribed or stopped', async () => {
    await using cluster = await topics()
    const { nodes, publish, subscriberOn, tell } = cluster
    const [a, b, c] = nodes
    const subscriber = subscriberOn(a)
    subscriberOn(b).tell('stop')
    subscriberOn(c)
    tell(a, { type: 'Unsubscribe', subscriber })
    await cluster.clock.advance('1s')

    expect(await publish(a, 'apple')).toEqual(['c apple'])
    for (const { system } of [a, b])
      expect(system.deadLetters.counts.get('NoSubscribers')).toBe(undefined)
  })

  it('drops the subscribers of a node that has restarted (DistributedPubSubRestartSpec)', async () => {
    await using cluster = await topics()
    const { nodes, publish, subscriberOn } = cluster
    const [a, b, c] = nodes
    subscriberOn(b)
    subscriberOn(c)
    await cluster.clock.advance('1s')
    await c.restart()
    await cluster.clock.until(() => cluster.isFormed())
    await cluster.clock.advance('3s')

    expect(await publish(a, 'apple')).toEqual(['b apple'])
    expect(c.system.deadLetters.total).toBe(0)
  })

  it('keeps delivering after a node crashes, and delivers to a new subscriber on that node after it restarts', async () => {
    await using cluster = await topics()
    const { nodes, publish, subscriberOn } = cluster
    const [a, b, c] = nodes
    subscriberOn(b)
    subscriberOn(c)
    await cluster.clock.advance('1s')
    c.crash()
    await cluster.clock.until(() => a.cluster.state.members.length === 2)
    expect(await publish(a, 'apple')).toEqual(['b apple'])

    await c.start()
    subscriberOn(c)
    await cluster.clock.until(() => cluster.isFormed())
    await cluster.clock.advance('3s')
    expect(await publish(a, 'pear')).toEqual(['b pear', 'c pear'])
  })
})
