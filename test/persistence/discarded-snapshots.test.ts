import { inspect } from 'node:util'
import { type ActorRef, type Behavior } from '@troupe/actor'
import { DurableState, Effect, EventSourced, jsonCodec } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { persistentKit } from './account.ts'

type Command = { cents: number | 'Delete'; replyTo: ActorRef<number> }
const base = { id: 'account|1', empty: 0 }
const state = DurableState.behavior<Command, number>({
  ...base,
  onCommand: (sum, { cents, replyTo }) =>
    Effect.persist(sum + Number(cents), (next: number) => replyTo.tell(next)),
})
const events = (options = {}): Behavior<Command> =>
  EventSourced.behavior<Command, number, number>({
    ...base,
    ...options,
    onEvent: (sum, cents) => sum + cents,
    onCommand(_, { cents, replyTo }) {
      const reply = (sum: number): void => replyTo.tell(sum)
      return cents === 'Delete' ? Effect.delete(reply) : Effect.persist(cents, reply)
    },
  })
const snapshots = events({ snapshotEvery: 1 })
const MISSING = /account\|1[^]*events that it covers are missing/

it.each<[string, [Behavior<Command>, Command['cents']][], RegExp]>([
  ['written by DurableState', [[state, 100]], MISSING],
  [
    'written by DurableState, then by events',
    [
      [state, 100],
      [events(), 5],
    ],
    MISSING,
  ],
  [
    'written by events, DurableState and events again',
    [
      [snapshots, 5],
      [state, 100],
      [snapshots, 5],
    ],
    MISSING,
  ],
  [
    'old events were deleted under eventsKept',
    [
      [events({ snapshotEvery: 1, eventsKept: 0 }), 100],
      [events(), 5],
    ],
    MISSING,
  ],
  [
    'all events are stored',
    [
      [snapshots, 100],
      [events(), 5],
    ],
    /^106$/,
  ],
  [
    'all events since a deletion are stored',
    [
      [snapshots, 100],
      [snapshots, 'Delete'],
      [snapshots, 5],
    ],
    /^6$/,
  ],
])(
  'an event-sourced actor that discards its snapshot recovers only if its event history is complete (history: %s)',
  async (_, history, expected) => {
    await using kit = persistentKit().kit
    const send = (behavior: Behavior<Command>, cents: Command['cents']): Promise<number> =>
      kit.spawn(behavior).ask<number>((replyTo) => ({ cents, replyTo }), { timeoutMs: 1_000 })
    for (const [behavior, cents] of history) await send(behavior, cents)
    const discarding = events({ stateCodec: jsonCodec({ upcasters: [() => undefined] }) })
    const failure = (): string => inspect(kit.logs.withPhrase('actor failed')[0]?.fields['err'])
    expect(await send(discarding, 1).then(String, failure)).toMatch(expected)
  },
)
