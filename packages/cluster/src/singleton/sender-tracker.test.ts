import { expect, it } from 'vitest'
import { SenderTracker } from './sender-tracker.ts'

// Each step happens at time 0, except `gone`, at 1,000. The wait is 5,000.
it.each([
  ['the singleton still accepts messages', '', ['a'], 9_000, false],
  ["no node knew the singleton's location", 'gone', ['a'], 1_000, true],
  ['a node still watches the singleton', 'told watched gone', ['a'], 5_999, false],
  ['a removed node still watches the singleton', 'told watched gone', [], 1_000, false],
  ['a watcher has not unwatched within the wait', 'told watched gone', ['a'], 6_000, true],
  ['the only watcher has unwatched', 'told watched gone unwatched', ['a'], 1_000, true],
  [
    'a node gets the location again after unwatching',
    'watched unwatched told gone',
    ['a'],
    1_000,
    true,
  ],
  ["a node's watch may still be in flight", 'told gone', ['a'], 4_999, false],
  ['a node that got the location never watches', 'told gone', ['a'], 5_000, true],
  ['a node that got the location is removed', 'told gone', [], 1_000, true],
])(
  'SenderTracker.haveAllFinished is true once no more messages to a singleton are expected: %s (steps: %s; members: %j; at %i ms: %s)',
  (_, steps, members, now, expected) => {
    const senders = new SenderTracker(5_000)
    for (const step of steps.split(' ')) {
      if (step === 'gone') senders.onGoneAnnounced(1_000)
      else if (step === 'told') senders.onLocationSent('a', 0)
      else if (step === 'watched') senders.onWatch('a')
      else if (step === 'unwatched') senders.onUnwatch('a')
    }
    expect(senders.haveAllFinished(members, now)).toBe(expected)
  },
)
