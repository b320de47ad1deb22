import {
  type ActorRef,
  ActorSystem,
  Behaviors,
  Receptionist,
  ServiceKey,
  SupervisorStrategy,
  Topic,
  type TopicCommand,
  type TopicStats,
} from '@troupe/actor'
import { ActorTestKit, CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

const publish = <M>(topic: ActorRef<TopicCommand<M>>, message: NoInfer<M>): void =>
  topic.tell({ type: 'Publish', message })

type StatsQuestion = Extract<TopicCommand<never>, { readonly type: 'GetTopicStats' }>

const stats = async (topic: ActorRef<StatsQuestion>): Promise<readonly number[]> => {
  const { localSubscribers, topicInstances } = await topic.ask<TopicStats>(
    (replyTo) => ({ type: 'GetTopicStats', replyTo }),
    { timeoutMs: 1_000 },
  )
  return [localSubscribers, topicInstances]
}

const reasons = (kit: ActorTestKit): readonly string[] =>
  kit.deadLetters.map(({ reason }) => reason)

describe('a topic', () => {
  const fixture = (kit: ActorTestKit) => {
    const topic = kit.spawn(Topic.create<string>('fruit'), 'topic')
    const [one, two] = [kit.createProbe<string>(), kit.createProbe<string>()]
    return { topic, one, two }
  }

  it('delivers published messages to all subscribers, in order', async () => {
    await using kit = ActorTestKit.create()
    const { topic, one, two } = fixture(kit)
    topic.tell({ type: 'Subscribe', subscriber: one.ref })
    topic.tell({ type: 'Subscribe', subscriber: two.ref })

    for (const fruit of ['apple', 'pear', 'plum']) publish(topic, fruit)

    expect(await one.receiveMessages(3)).toEqual(['apple', 'pear', 'plum'])
    expect(await two.receiveMessages(3)).toEqual(['apple', 'pear', 'plum'])
    expect(kit.deadLetters).toEqual([])
  })

  it('delivers no messages that were published before a subscribe or after an unsubscribe', async () => {
    await using kit = ActorTestKit.create()
    const { topic, one, two } = fixture(kit)
    topic.tell({ type: 'Subscribe', subscriber: two.ref })
    publish(topic, 'apple')
    await two.expectMessage('apple')

    topic.tell({ type: 'Subscribe', subscriber: one.ref })
    publish(topic, 'pear')
    topic.tell({ type: 'Unsubscribe', subscriber: one.ref })
    publish(topic, 'plum')

    await two.receiveMessages(2)
    await one.expectMessage('pear')
    await one.expectNoMessage()
  })

  it('delivers each message once to an actor that subscribed twice', async () => {
    await using kit = ActorTestKit.create()
    const { topic, one } = fixture(kit)
    for (let i = 0; i < 2; i++) topic.tell({ type: 'Subscribe', subscriber: one.ref })

    publish(topic, 'apple')

    await one.expectMessage('apple')
    await one.expectNoMessage()
    expect(await stats(topic)).toEqual([1, 1])
  })

  it('removes a subscriber that stops or fails', async () => {
    await using kit = ActorTestKit.create()
    const { topic, one } = fixture(kit)
    const failing = kit.spawn(
      Behaviors.receive<string>(() => {
        throw new Error('told to')
      }),
    )
    const gone = kit.spawn(Behaviors.ignore)
    for (const subscriber of [one.ref, gone, failing]) topic.tell({ type: 'Subscribe', subscriber })
    await kit.stop(gone)
    publish(topic, 'apple')
    await kit.settle()

    publish(topic, 'pear')

    expect(await one.receiveMessages(2)).toEqual(['apple', 'pear'])
    expect(await stats(topic)).toEqual([1, 1])
    expect(kit.deadLetters).toEqual([])
  })

  it('counts a message without subscribers as a suppressed dead letter, and does not log it', async () => {
    await using kit = ActorTestKit.create()
    const { topic } = fixture(kit)

    publish(topic, 'apple')
    await kit.settle()

    expect([...kit.system.deadLetters.suppressed]).toEqual([['NoSubscribers', 1]])
    expect(kit.deadLetters).toEqual([])
    expect(kit.logs.withPhrase('dead letter')).toEqual([])
  })

  it('buffers up to 250,000 messages until it has discovered the other topic instances, and drops the rest', async () => {
    await using kit = ActorTestKit.create()
    const numbers: number[] = []
    const subscriber = kit.spawn(
      Behaviors.receive<number>((number) => {
        numbers.push(number)
        return Behaviors.same
      }),
    )
    kit.spawn(
      Behaviors.setup<TopicCommand<number>>((context) => {
        context.self.tell({ type: 'Subscribe', subscriber })
        for (let i = 0; i < 250_002; i++) publish(context.self, i)
        return Topic.create('numbers')
      }),
    )

    await kit.settle()

    expect([numbers.length, numbers.every((each, i) => each === i)]).toEqual([250_000, true])
    expect(reasons(kit)).toEqual(['StashFull', 'StashFull'])
  })

  it('has no subscribers after a restart, and keeps only one receptionist subscription', async () => {
    const platform = manualPlatform()
    let listings = 0
    const told = (message: unknown): void => {
      if ((message as { readonly type?: unknown }).type === 'Listing') listings++
    }
    const topic = Behaviors.supervise(Topic.create<string>('fruit')).onFailure(
      SupervisorStrategy.restart(),
    )
    const system = ActorSystem.create(topic, 'test', {
      platform,
      observer: { told },
      logger: new CapturedLogs().logger,
    })
    const subscriber = system.systemActorOf(Behaviors.ignore, 'subscriber')
    system.tell({ type: 'Subscribe', subscriber })
    await platform.clock.settle()

    for (let i = 0; i < 3; i++)
      system.tell({ type: 'Subscribe' } as unknown as TopicCommand<string>)
    await platform.clock.settle()
    expect(await stats(system)).toEqual([0, 0])
    listings = 0
    const other = system.systemActorOf(Topic.create<string>('fruit'), 'other')
    other.tell({ type: 'Subscribe', subscriber })
    await platform.clock.settle()

    // The first of the other one, and then one for each of the two.
    expect(listings).toBe(3)
    expect(await stats(system)).toEqual([0, 1])
    await system.terminate()
  })
})

describe('several instances of the same topic', () => {
  const fixture = async (kit: ActorTestKit) => {
    const topics = ['a', 'b', 'c'].map((name) => kit.spawn(Topic.create<string>('fruit'), name))
    const [a, b, c] = topics as [
      ActorRef<TopicCommand<string>>,
      ActorRef<TopicCommand<string>>,
      ActorRef<TopicCommand<string>>,
    ]
    const [one, two] = [kit.createProbe<string>(), kit.createProbe<string>()]
    await kit.settle()
    return { a, b, c, one, two }
  }

  it('deliver each published message once to the subscribers of every instance', async () => {
    await using kit = ActorTestKit.create()
    const { a, b, c, one, two } = await fixture(kit)
    a.tell({ type: 'Subscribe', subscriber: one.ref })
    b.tell({ type: 'Subscribe', subscriber: two.ref })
    await kit.settle()

    publish(a, 'apple')
    await kit.settle()
    publish(c, 'pear')

    expect(await one.receiveMessages(2)).toEqual(['apple', 'pear'])
    expect(await two.receiveMessages(2)).toEqual(['apple', 'pear'])
    await one.expectNoMessage()
    await two.expectNoMessage()
    expect(kit.deadLetters).toEqual([])
  })

  it('are each registered with the receptionist only while that instance has subscribers of its own', async () => {
    await using kit = ActorTestKit.create()
    const { a, b, one, two } = await fixture(kit)
    const registered = async (): Promise<readonly string[]> => {
      const key = ServiceKey.create('topic/fruit')
      const { serviceInstances } = await Receptionist.get(kit.system).find(key, {
        timeoutMs: 1_000,
      })
      return serviceInstances.map(({ path }) => path)
    }
    expect(await registered()).toEqual([])

    for (const subscriber of [one.ref, two.ref]) a.tell({ type: 'Subscribe', subscriber })
    await kit.settle()
    expect(await registered()).toEqual(['/user/a'])
    expect(await stats(b)).toEqual([0, 1])

    a.tell({ type: 'Unsubscribe', subscriber: one.ref })
    await kit.settle()
    expect(await registered()).toEqual(['/user/a'])

    a.tell({ type: 'Unsubscribe', subscriber: two.ref })
    await kit.settle()
    expect(await registered()).toEqual([])
    expect(await stats(b)).toEqual([0, 0])
  })

  it('deliver a message at once to a new subscriber of the publishing instance, before the other instances know of the subscription', async () => {
    await using kit = ActorTestKit.create()
    const { a, b, one, two } = await fixture(kit)
    b.tell({ type: 'Subscribe', subscriber: two.ref })
    await kit.settle()

    a.tell({ type: 'Subscribe', subscriber: one.ref })
    publish(a, 'apple')

    await one.expectMessage('apple')
    await one.expectNoMessage()
    await two.expectMessage('apple')
  })

  it('deliver a message that is published to a new instance right after that instance is spawned', async () => {
    await using kit = ActorTestKit.create()
    const { a, one } = await fixture(kit)
    a.tell({ type: 'Subscribe', subscriber: one.ref })
    await kit.settle()

    publish(kit.spawn(Topic.create<string>('fruit')), 'apple')

    await one.expectMessage('apple')
  })

  it('count a message as NoSubscribers if it arrives just after the last subscriber has unsubscribed', async () => {
    await using kit = ActorTestKit.create()
    const { a, b, one } = await fixture(kit)
    a.tell({ type: 'Subscribe', subscriber: one.ref })
    await kit.settle()

    a.tell({ type: 'Unsubscribe', subscriber: one.ref })
    publish(b, 'apple')
    await kit.settle()

    expect([...kit.system.deadLetters.suppressed]).toEqual([['NoSubscribers', 1]])
    await one.expectNoMessage()
  })

  it('leave a stopped instance out of the instance count in their statistics', async () => {
    await using kit = ActorTestKit.create()
    const { a, b, one } = await fixture(kit)
    a.tell({ type: 'Subscribe', subscriber: one.ref })
    await kit.settle()
    await kit.stop(a)

    expect(await stats(b)).toEqual([0, 0])
  })

  it('do not deliver to the subscribers of a topic with another name', async () => {
    await using kit = ActorTestKit.create()
    const { a, one, two } = await fixture(kit)
    const other = kit.spawn(Topic.create<string>('vegetables'))
    a.tell({ type: 'Subscribe', subscriber: one.ref })
    other.tell({ type: 'Subscribe', subscriber: two.ref })
    await kit.settle()

    publish(a, 'apple')

    await one.expectMessage('apple')
    await two.expectNoMessage()
  })
})
