import { type ActorRef, type Behavior, Behaviors, type TimerScheduler } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// A finite state machine needs nothing of its own: a state is a function from its data to a behavior.

type Event =
  | { readonly type: 'SetTarget'; readonly target: ActorRef<Batch> }
  | { readonly type: 'Queue'; readonly item: string }
  | { readonly type: 'Flush' }
type Timeout = { readonly type: 'Timeout' }
type Batch = { readonly type: 'Batch'; readonly items: readonly string[] }

/** Collects items and sends them on in batches: when told to, or a second after the last one. */
const buncher = (): Behavior<Event> =>
  Behaviors.setup<Event | Timeout>(({ timers }) => uninitialized(timers))

function uninitialized(timers: TimerScheduler<Timeout>): Behavior<Event | Timeout> {
  return Behaviors.receive((event) =>
    event.type === 'SetTarget' ? idle(timers, event.target) : Behaviors.unhandled,
  )
}

function idle(timers: TimerScheduler<Timeout>, target: ActorRef<Batch>): Behavior<Event | Timeout> {
  return Behaviors.receive((event) => {
    switch (event.type) {
      case 'Queue':
        return active(timers, target, [event.item])
      case 'SetTarget':
        return idle(timers, event.target)
      case 'Flush':
        return Behaviors.same
      case 'Timeout':
        return Behaviors.unhandled
    }
  })
}

/** Entering it, also from itself, starts the second anew. */
function active(
  timers: TimerScheduler<Timeout>,
  target: ActorRef<Batch>,
  items: readonly string[],
): Behavior<Event | Timeout> {
  timers.startSingleTimer('state', { type: 'Timeout' }, 1_000)
  return Behaviors.receive(
    (event) => {
      switch (event.type) {
        case 'Queue':
          return active(timers, target, [...items, event.item])
        case 'Flush':
        case 'Timeout':
          timers.cancel('state')
          target.tell({ type: 'Batch', items })
          return idle(timers, target)
        case 'SetTarget':
          return Behaviors.unhandled
      }
    },
    (signal) => {
      if (signal.type === 'PostStop') target.tell({ type: 'Batch', items })
      return Behaviors.same
    },
  )
}

describe('a state machine made of behaviors', () => {
  const fixture = (kit: ActorTestKit) => {
    const fsm = kit.spawn(buncher())
    const batches = kit.createProbe<Batch>()
    const queue = (...items: string[]): void => {
      for (const item of items) fsm.tell({ type: 'Queue', item })
    }
    return { fsm, batches, queue }
  }

  it('carries its data from state to state, and changes state on an event', async () => {
    await using kit = ActorTestKit.create()
    const { fsm, batches, queue } = fixture(kit)
    fsm.tell({ type: 'SetTarget', target: batches.ref })

    queue('a', 'b')
    fsm.tell({ type: 'Flush' })
    queue('c')
    fsm.tell({ type: 'Flush' })

    await batches.expectMessage({ type: 'Batch', items: ['a', 'b'] })
    await batches.expectMessage({ type: 'Batch', items: ['c'] })
  })

  it('leaves a state after a timeout that is measured from the most recent entry into that state', async () => {
    await using kit = ActorTestKit.create()
    const { fsm, batches, queue } = fixture(kit)
    fsm.tell({ type: 'SetTarget', target: batches.ref })

    queue('a')
    await kit.clock.advance('900ms')
    queue('b')
    await kit.clock.advance('999ms')
    await batches.expectNoMessage()
    await kit.clock.advance('1ms')

    await batches.expectMessage({ type: 'Batch', items: ['a', 'b'] })
  })

  it('does not receive the timeout of a state that it has left', async () => {
    await using kit = ActorTestKit.create()
    const { fsm, batches, queue } = fixture(kit)
    fsm.tell({ type: 'SetTarget', target: batches.ref })
    queue('a')
    await kit.settle()

    fsm.tell({ type: 'Flush' })
    await kit.clock.advance('5s')

    await batches.expectMessage({ type: 'Batch', items: ['a'] })
    await batches.expectNoMessage()
    expect(kit.unhandled).toEqual([])
  })

  it('reports events as unhandled if the current state does not accept them', async () => {
    await using kit = ActorTestKit.create()
    const { fsm, batches, queue } = fixture(kit)

    queue('too early')
    fsm.tell({ type: 'SetTarget', target: batches.ref })
    queue('a')
    fsm.tell({ type: 'SetTarget', target: batches.ref })
    await kit.settle()

    expect(kit.unhandled.map(({ message }) => (message as Event).type)).toEqual([
      'Queue',
      'SetTarget',
    ])
  })

  it('runs the PostStop handler of its current state when it is stopped', async () => {
    await using kit = ActorTestKit.create()
    const { fsm, batches, queue } = fixture(kit)
    fsm.tell({ type: 'SetTarget', target: batches.ref })
    queue('a')
    await kit.settle()

    await kit.stop(fsm)

    await batches.expectMessage({ type: 'Batch', items: ['a'] })
  })

  it('handles more than 100,000 state changes', async () => {
    await using kit = ActorTestKit.create()
    type Toggle =
      | { readonly type: 'Toggle' }
      | { readonly type: 'Ask'; readonly replyTo: ActorRef<string> }
    const state = (name: string, changes: number): Behavior<Toggle> =>
      Behaviors.receive((event) => {
        if (event.type === 'Toggle') return state(name === 'on' ? 'off' : 'on', changes + 1)
        event.replyTo.tell(`${name} after ${changes}`)
        return Behaviors.same
      })
    const toggle = kit.spawn(state('off', 0))

    for (let i = 0; i < 100_001; i++) toggle.tell({ type: 'Toggle' })

    const answer = toggle.ask<string>((replyTo) => ({ type: 'Ask', replyTo }), { timeoutMs: 1_000 })
    expect(await answer).toBe('on after 100001')
  })
})
