import { type ActorRef, type Behavior, Behaviors, eventKind, type EventKind } from '@troupe/actor'
import { type ActorCell, internal } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

const Door: EventKind<string> = eventKind('door')

type Sound = { readonly type: 'Bang' | 'Whisper'; readonly loudness: number }
type Bang = Sound & { readonly type: 'Bang' }
const Sounds: EventKind<Sound> = eventKind('sound')
const Bangs: EventKind<Bang> = eventKind('bang', Sounds)
const bang: Bang = { type: 'Bang', loudness: 9 }

describe('the event stream', () => {
  it('delivers each event once to an actor that subscribed twice, until the actor unsubscribes', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const { eventStream } = kit.system
    eventStream.subscribe(Door, probe.ref)
    eventStream.subscribe(Door, probe.ref)

    eventStream.publish(Door, 'opened')
    await probe.expectMessage('opened')
    eventStream.unsubscribe(Door, probe.ref)
    eventStream.publish(Door, 'closed')

    await probe.expectNoMessage()
  })

  it('delivers events to each subscriber in publication order', async () => {
    await using kit = ActorTestKit.create()
    const probes = [kit.createProbe<string>(), kit.createProbe<string>()]
    for (const { ref } of probes) kit.system.eventStream.subscribe(Door, ref)

    for (let i = 0; i < 100; i++) kit.system.eventStream.publish(Door, `${i}`)

    const expected = Array.from({ length: 100 }, (_, i) => `${i}`)
    for (const probe of probes) expect(await probe.receiveMessages(100)).toEqual(expected)
  })

  it('does not deliver events of a kind that the actor did not subscribe to', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    kit.system.eventStream.subscribe(Door, probe.ref)

    kit.system.eventStream.publish(eventKind<string>('window'), 'opened')

    await probe.expectNoMessage()
  })

  it("delivers only events that pass the subscriber's filter, and subscribing again replaces the filter", async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<Sound>()
    const { eventStream } = kit.system
    eventStream.subscribe(Sounds, probe.ref, ({ loudness }) => loudness > 5)

    eventStream.publish(Sounds, { type: 'Whisper', loudness: 1 })
    eventStream.publish(Sounds, bang)
    await probe.expectMessage(bang)
    eventStream.subscribe(Sounds, probe.ref, ({ loudness }) => loudness < 5)
    eventStream.publish(Sounds, bang)
    eventStream.publish(Sounds, { type: 'Whisper', loudness: 2 })

    await probe.expectMessage({ type: 'Whisper', loudness: 2 })
    await probe.expectNoMessage()
  })

  it('logs a filter that throws, and still delivers the event to other subscribers', async () => {
    await using kit = ActorTestKit.create()
    const bad = kit.createProbe<string>('bad')
    const good = kit.createProbe<string>()
    kit.system.eventStream.subscribe(Door, bad.ref, () => {
      throw new Error('bad filter')
    })
    kit.system.eventStream.subscribe(Door, good.ref)

    kit.system.eventStream.publish(Door, 'opened')

    await good.expectMessage('opened')
    await bad.expectNoMessage()
    expect(
      kit.logs.withPhrase('event not delivered: the subscriber or its filter threw')[0]?.fields,
    ).toMatchObject({ kind: 'door', subscriber: bad.ref.path, err: { message: 'bad filter' } })
  })

  it('also delivers an event to subscribers of its parent kind, and only once to a subscriber of both kinds', async () => {
    await using kit = ActorTestKit.create()
    const ofBoth = kit.createProbe<Sound>()
    const ofParent = kit.createProbe<Sound>()
    const ofChild = kit.createProbe<Bang>()
    const { eventStream } = kit.system
    eventStream.subscribe(Sounds, ofBoth.ref)
    eventStream.subscribe(Bangs, ofBoth.ref)
    eventStream.subscribe(Sounds, ofParent.ref)
    eventStream.subscribe(Bangs, ofChild.ref)

    eventStream.publish(Bangs, bang)
    eventStream.publish(Sounds, { type: 'Whisper', loudness: 1 })

    expect(await ofBoth.receiveMessages(2)).toMatchObject([bang, { type: 'Whisper' }])
    expect(await ofParent.receiveMessages(2)).toMatchObject([bang, { type: 'Whisper' }])
    await ofChild.expectMessage(bang)
    for (const probe of [ofBoth, ofParent, ofChild]) await probe.expectNoMessage()
  })

  it('checks the types of subscribers, events and parent kinds at compile time', async () => {
    await using kit = ActorTestKit.create()
    const ofBangs: ActorRef<Bang> = kit.createProbe<Bang>().ref
    const { eventStream } = kit.system

    // @ts-expect-error it does not understand whispers
    eventStream.subscribe(Sounds, ofBangs)
    // @ts-expect-error a whisper is no bang
    eventStream.publish(Bangs, { type: 'Whisper', loudness: 1 })
    // @ts-expect-error a door makes no sound
    eventKind<string, Sound>('creak', Sounds)
    eventStream.subscribe(Bangs, ofBangs, (event) => {
      expectTypeOf(event).toEqualTypeOf<Bang>()
      return true
    })
  })
})

describe('a subscriber of the event stream', () => {
  const stopping = (): Behavior<string> => Behaviors.receive(() => Behaviors.stopped)

  it('is unsubscribed from all event kinds when it stops, even if nothing is published', async () => {
    await using kit = ActorTestKit.create()
    const { eventStream } = kit.system
    for (let i = 0; i < 100; i++) {
      const ref = kit.spawn(stopping())
      eventStream.subscribe(Door, ref)
      eventStream.subscribe(eventKind<string>('window'), ref)
      ref.tell('stop')
    }
    expect(eventStream.subscriberCount(Door)).toBe(100)
    await kit.settle()

    expect(eventStream.subscriberCount(Door)).toBe(0)
    expect(eventStream.subscriberCount(eventKind('window'))).toBe(0)
    eventStream.publish(Door, 'opened')
    expect(kit.deadLetters).toEqual([])
  })

  it('is not added if it has already stopped', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(stopping())
    await kit.stop(ref)

    kit.system.eventStream.subscribe(Door, ref)

    expect(kit.system.eventStream.subscriberCount(Door)).toBe(0)
  })

  it('is watched by the event stream once, however many subscriptions it has, and is unwatched after its last unsubscribe', async () => {
    await using kit = ActorTestKit.create()
    const { eventStream } = kit.system
    const Window = eventKind<string>('window')
    const ref = kit.spawn(stopping())
    const watchers = async (): Promise<number> => {
      await kit.settle()
      return (internal(ref) as ActorCell).extras?.watchers?.size ?? 0
    }

    for (let i = 0; i < 3; i++) {
      eventStream.subscribe(Door, ref)
      eventStream.subscribe(Window, ref)
      expect(await watchers()).toBe(1)
      eventStream.unsubscribe(Door, ref)
      expect(await watchers()).toBe(1)
      eventStream.unsubscribe(Window, ref)
      expect(await watchers()).toBe(0)
    }
    // A subscription after that is a new one, with a watch of its own.
    eventStream.subscribe(Door, ref)
    ref.tell('stop')
    await kit.settle()

    expect(eventStream.subscriberCount(Door)).toBe(0)
  })

  it('misses the events that exceed its mailbox capacity, which become dead letters', async () => {
    await using kit = ActorTestKit.create()
    const slow = kit.spawn(
      Behaviors.receive<string>(() => new Promise(() => {})),
      'slow',
      { mailboxCapacity: 10 },
    )
    kit.system.eventStream.subscribe(Door, slow)

    for (let i = 0; i < 1_000; i++) kit.system.eventStream.publish(Door, 'opened')

    expect(kit.system.deadLetters.counts.get('MailboxFull')).toBeGreaterThanOrEqual(989)
  })

  it('can be the guardian of the system', async () => {
    const heard: string[] = []
    await using kit = ActorTestKit.create()
    const guardian = kit.system as unknown as ActorRef<string>
    kit.system.eventStream.subscribe(Door, guardian, (event) => {
      heard.push(event)
      return false
    })

    kit.system.eventStream.publish(Door, 'opened')

    expect(heard).toEqual(['opened'])
  })
})
