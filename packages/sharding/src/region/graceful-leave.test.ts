import { describe, expect, it } from 'vitest'
import { defaultShardingSettings } from '../settings.ts'
import { GracefulLeave, type LeaveEffect, type LeaveFacts } from './graceful-leave.ts'
import { leaveTimes } from './leave-times.ts'

const BEGAN_AT = 1_000
const QUIET: LeaveFacts = {
  nodeHasWork: false,
  nodeRunsHandlers: false,
  hasStoppingEntities: false,
  hasClosingResources: false,
  hasShards: true,
  hasOpenShards: false,
  hasMovingBacklog: false,
  hasBufferedMessages: false,
  isClosed: false,
}

/** An event, the milliseconds since the leave began, and the facts that differ from `QUIET`. */
type Step = readonly [
  'begin' | 'beginAlone' | 'ack' | 'onNoSuccessor' | 'tick' | 'finishIfDone',
  number?,
  Partial<LeaveFacts>?,
]

/** Returns the stage and the effects of the last step. */
function run(steps: readonly Step[], letsFinish: boolean): string {
  const finishing = letsFinish ? { extraMs: 34_000, isNested: () => false } : undefined
  const leave = new GracefulLeave(
    leaveTimes(defaultShardingSettings, finishing, 30_000),
    letsFinish,
  )
  let effects: readonly LeaveEffect[] = []
  for (const [event, ms = 0, changed] of steps) {
    const [now, facts] = [BEGAN_AT + ms, { ...QUIET, ...changed }]
    if (event === 'ack') leave.onAcknowledged()
    else if (event === 'finishIfDone') effects = leave.finishIfDone(facts)
    else if (event === 'tick' || event === 'onNoSuccessor') effects = leave[event](now, facts)
    else effects = leave.begin(now, event === 'begin', facts)
  }
  return `${leave.stage}: ${effects.map((effect) => Object.values(effect).join(' ')).join(', ')}`
}

const begin: Step = ['begin']
const draining: Step = ['beginAlone', 0, { nodeHasWork: true }]
const empty = { hasShards: false }
const stopping = { hasStoppingEntities: true }
const closing = { ...stopping, hasClosingResources: true }
const finishing = { nodeRunsHandlers: true }
const GIVEN_UP = 'GivenUp: Announce, EndHosting true'
const LEFT = 'Left: EndHosting true, Done'
const WAITS = 'HandingOver: Tick 20'

describe("GracefulLeave, the state machine for a shard region's departure", () => {
  // prettier-ignore
  it.each<[string, Step[], string]>([
    ["ignores a missing successor if the node is not leaving", [['onNoSuccessor']], 'Staying: '],
    ["does not finish when the region closes if the node is not leaving", [['finishIfDone', 0, { isClosed: true }]], 'Staying: '],
    ['announces the leave', [begin], 'HandingOver: LimitEntities 6400 10000, Announce, Tick 9000'],
    ["waits for the coordinator's acknowledgment", [begin, ['finishIfDone', 1, empty]], 'HandingOver: '],
    ["waits until its shards have moved", [begin, ['ack'], ['finishIfDone']], 'HandingOver: '],
    ["waits until its buffered messages are sent", [begin, ['ack'], ['finishIfDone', 1, { ...empty, hasBufferedMessages: true }]], 'HandingOver: '],
    ["finishes when all shards and messages have moved", [begin, ['ack'], ['finishIfDone', 1, empty]], LEFT],
    ["finishes when the region closes", [begin, ['finishIfDone', 1, { isClosed: true }]], LEFT],
    ["finishes only once", [begin, ['ack'], ['finishIfDone', 1, empty], ['finishIfDone', 2, empty]], 'Left: '],
    ["ignores a tick after it has finished", [begin, ['ack'], ['finishIfDone', 1, empty], ['tick', 9_000]], 'Left: '],
    ['gives up at the timeout if nothing moves', [begin, ['tick', 9_000]], GIVEN_UP],
    ["does not wait for buffered messages after giving up", [begin, ['tick', 9_000], ['finishIfDone', 9_000, { ...empty, hasBufferedMessages: true }]], LEFT],
    ['waits for stopping entities after the timeout', [begin, ['tick', 13_999, stopping]], WAITS],
    ["waits past the timeout while entity backlogs are being transferred", [begin, ['tick', 13_999, { hasMovingBacklog: true }]], WAITS],
    ["gives up on a backlog transfer handOffTimeoutMs after the timeout", [begin, ['tick', 14_000, { hasMovingBacklog: true }]], GIVEN_UP],
    ["delays the shutdown while an entity's resource closes", [begin, ['tick', 9_000, closing]], 'HandingOver: DelayShutdown, Tick 20'],
    ["waits long enough for a resource to open and then close", [begin, ['tick', 9_000, closing], ['tick', 69_000, closing]], WAITS],
    ['limits the wait for resources', [begin, ['tick', 9_000, closing], ['tick', 74_000, closing]], GIVEN_UP],
    ["gives a backlog time to transfer after a resource has closed", [begin, ['tick', 20_000, closing], ['tick', 24_999, { hasMovingBacklog: true }]], WAITS],
    ["limits the time for a backlog to transfer after a resource has closed", [begin, ['tick', 20_000, closing], ['tick', 25_000, { hasMovingBacklog: true }]], GIVEN_UP],
    ["does not wait longer for a resource if no node takes over", [draining, ['tick', 20], ['tick', 14_000, closing]], GIVEN_UP],
    ["schedules a 1 ms tick if a tick comes early by a rounding error", [begin, ['tick', 8_999.999_999]], 'HandingOver: FinishRunning, Tick 1'],
    ["drains its entities if no node can take over", [draining], 'Draining: LimitEntities Infinity 10000, Tick 20'],
    ["starts draining when no successor is left", [begin, ['onNoSuccessor', 500, { nodeHasWork: true }]], 'Draining: LimitEntities Infinity 10000, Tick 20'],
    ['begins to drain only once', [draining, ['onNoSuccessor', 5]], 'Draining: '],
    ['stops gracefully when it has drained', [draining, ['tick', 20]], 'GivenUp: FinishRunning, Announce, EndHosting false, Tick 8980'],
    ['ends a drain that takes too long', [draining, ['tick', 8_100, { nodeHasWork: true }]], 'GivenUp: FinishRunning, Announce, EndHosting false, Tick 900'],
  ])("reaches the expected stage and emits the expected effects: %s", (_, steps, expected) => expect(run(steps, false)).toBe(expected))

  // prettier-ignore
  it.each<[string, Step[], string]>([
    ["schedules a tick for the time at which backlogs are transferred", [begin], 'HandingOver: LimitEntities 6400 44000, Announce, Tick 5400'],
    ["starts no further handlers once backlogs are transferred", [begin, ['tick', 5_400]], 'HandingOver: FinishRunning, Tick 3600'],
    ['waits for running handlers after the timeout', [begin, ['tick', 42_999, finishing]], WAITS],
    ['stops waiting for running handlers at the deadline', [begin, ['tick', 43_000, finishing]], GIVEN_UP],
    ["gives buffered messages time to transfer after the handlers finish", [begin, ['tick', 20_000, finishing], ['tick', 24_999, { hasBufferedMessages: true }]], WAITS],
    ["limits the time for buffered messages to transfer", [begin, ['tick', 20_000, finishing], ['tick', 25_000, { hasBufferedMessages: true }]], GIVEN_UP],
    ["gives up on stopping entities a second after the deadline", [begin, ['tick', 44_000, stopping]], GIVEN_UP],
    ['closes open shards that only serve nested calls', [begin, ['tick', 9_000, { ...stopping, hasOpenShards: true }]], 'GivenUp: Announce, EndHosting false, Tick 20'],
    ['keeps the shards of the last node open for running handlers', [draining, ['tick', 20, finishing]], 'Draining: FinishRunning, Tick 20'],
  ])("reaches the expected stage and emits the expected effects when running handlers are allowed to finish: %s", (_, steps, expected) => expect(run(steps, true)).toBe(expected))
})
