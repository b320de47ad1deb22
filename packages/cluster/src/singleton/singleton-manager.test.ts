import { describe, expect, it } from 'vitest'
import type { Member, MemberStatus } from '../membership/member.ts'
import type { UniqueAddress } from '../node-address.ts'
import { type ManagerEffect, SingletonManager } from './singleton-manager.ts'

const nodes = ['a', 'b', 'c'].map((name): UniqueAddress => ({ address: `${name}:1`, uid: name }))
const [a, b, c] = nodes as [UniqueAddress, UniqueAddress, UniqueAddress]
const MARGIN = 20_000
const done = (epoch = 0) => ({ type: 'HandOverDone', epoch }) as const

/** Members in the order of their age; `-`: not there any more. */
function members(...statuses: readonly (MemberStatus | '-')[]): readonly Member[] {
  return statuses.flatMap((status, i) => {
    const node = nodes[i]
    if (status === '-' || node === undefined) return []
    return [{ node, status, roles: [], upNumber: i + 1, isReplaced: false }]
  })
}

function managerOf(self: UniqueAddress): SingletonManager {
  const rules = { role: undefined, removalMarginMs: MARGIN, restartAfterMs: 1_000, retriesMax: 3 }
  return new SingletonManager(self, { ...rules, backlogMs: 13_000 })
}

function said(effects: readonly ManagerEffect[]): string {
  return effects
    .map((effect) => {
      if (effect.type === 'Send') return `${effect.to.uid} ${effect.message.type}`
      if (effect.type === 'PassOn') return `PassOn ${effect.to.uid}`
      return effect.type === 'Start' ? `Start ${ageAndCount(effect.epoch)}` : effect.type
    })
    .join(', ')
}

/** `2.1`: of the second member, and the second instance there. */
function ageAndCount(epoch: number): string {
  return `${Math.floor(epoch / 2 ** 20)}.${epoch % 2 ** 20}`
}

describe('SingletonManager on the oldest member', () => {
  it("starts the instance with an epoch derived from the member's upNumber", () => {
    const manager = managerOf(a)
    expect(said(manager.onMembersChanged(members('Up', 'Up', 'Up'), 0))).toBe('Start 1.0')
  })

  it('stops the instance when the member is Exiting, and sends HandOverDone only after it has stopped', () => {
    const manager = managerOf(a)
    manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)
    expect(said(manager.onMembersChanged(members('Leaving', 'Up', 'Up'), 0))).toBe('')
    expect(said(manager.onMembersChanged(members('Exiting', 'Up', 'Up'), 0))).toBe(
      'Stop, b TakeOverFromMe',
    )
    expect(said(manager.receive(b, { type: 'HandOverToMe' }, 0))).toBe('b HandOverInProgress')
    expect(manager.isHandedOver).toBe(false)
    expect(said(manager.onInstanceStopped(0))).toBe('b HandOverDone')
    expect(manager.isHandedOver).toBe(true)
    expect(said(manager.receive(b, { type: 'HandOverToMe' }, 0))).toBe('b HandOverDone')
    expect(said(manager.onMembersChanged(members('Up', 'Up', 'Up'), 0))).toBe('')
  })

  it('kills the instance when the member is downed', () => {
    const manager = managerOf(a)
    manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)
    expect(said(manager.onMembersChanged(members('Down', 'Up', 'Up'), 0))).toBe('Kill')
  })

  it('restarts an instance that stopped by itself after restartAfterMs, with a higher epoch', () => {
    const manager = managerOf(a)
    manager.onMembersChanged(members('Up'), 0)
    expect(said(manager.onInstanceStopped(10))).toBe('')
    expect(said(manager.tick(1_000))).toBe('')
    expect(said(manager.tick(1_010))).toBe('Start 1.1')
  })
})

describe('SingletonManager on the second-oldest member', () => {
  it('starts the instance with a higher epoch only after HandOverDone from the oldest member', () => {
    const manager = managerOf(b)
    expect(said(manager.onMembersChanged(members('Up', 'Up', 'Up'), 0))).toBe('')
    expect(said(manager.onMembersChanged(members('Exiting', 'Up', 'Up'), 0))).toBe('a HandOverToMe')
    expect(said(manager.receive(a, { type: 'HandOverInProgress' }, 0))).toBe('')
    expect(said(manager.receive(a, done(), 0))).toBe('Start 2.0')
  })

  it('starts the instance with a higher epoch than the one in HandOverDone, even if its own upNumber gives a lower epoch', () => {
    const manager = managerOf(b)
    manager.onMembersChanged(members('Exiting', 'Up'), 0)
    expect(said(manager.receive(a, done(7 * 2 ** 20), 0))).toBe('Start 7.1')
  })

  it('sends HandOverToMe as soon as it receives TakeOverFromMe from the oldest member', () => {
    const manager = managerOf(b)
    manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)
    expect(said(manager.receive(a, { type: 'TakeOverFromMe' }, 0))).toBe('a HandOverToMe')
  })

  it('waits for the removal margin before it starts the instance if the oldest member is removed without a handover', () => {
    const manager = managerOf(b)
    manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)
    expect(said(manager.onMembersChanged(members('Down', 'Up', 'Up'), 0))).toBe('a HandOverToMe')
    expect(said(manager.onMembersChanged(members('-', 'Up', 'Up'), 1_000))).toBe('')
    expect(said(manager.tick(999 + MARGIN))).toBe('')
    expect(said(manager.tick(1_000 + MARGIN))).toBe('Start 2.0')
  })

  it('starts the instance without waiting for the removal margin if a new process has replaced the removed oldest member', () => {
    const manager = managerOf(b)
    manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)
    const again = { node: { address: a.address, uid: 'a2' }, upNumber: 4, status: 'Up' } as const
    const view = [...members('-', 'Up', 'Up'), { ...again, roles: [], isReplaced: false }]
    expect(said(manager.onMembersChanged(view, 0))).toBe('Start 2.0')
  })

  it('starts the instance without waiting for the removal margin if ended() reports that the oldest member has stopped', () => {
    const [early, late] = [managerOf(b), managerOf(b)]
    for (const manager of [early, late]) manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)

    early.onNodeStopped(a)
    expect(said(early.onMembersChanged(members('-', 'Up', 'Up'), 0))).toBe('Start 2.0')
    expect(said(late.onMembersChanged(members('-', 'Up', 'Up'), 0))).toBe('')
    late.onNodeStopped(a)
    expect(said(late.onMembersChanged(members('-', 'Up', 'Up'), 0))).toBe('Start 2.0')
  })

  it('repeats HandOverToMe, reports Stuck and does not start the instance while the oldest member does not reply', () => {
    const manager = managerOf(b)
    manager.onMembersChanged(members('Exiting', 'Up', 'Up'), 0)
    const ticks = Array.from({ length: 9 }, (_, i) => said(manager.tick(i)))
    expect(ticks.filter((tick) => tick === 'Stuck')).toHaveLength(2)
    expect(ticks.filter((tick) => tick === 'a HandOverToMe')).toHaveLength(7)
  })

  it('does not start the instance during a shutdown of the whole cluster', () => {
    const manager = managerOf(b)
    manager.onMembersChanged(members('ReadyForShutdown', 'ReadyForShutdown'), 0)
    manager.onMembersChanged(members('Exiting', 'Leaving'), 0)
    expect(said(manager.receive(a, done(), 0))).toBe('')
  })
})

describe('SingletonManager after the oldest member is downed and then becomes unreachable', () => {
  it('starts the instance only when twice the removal margin has passed since the member became unreachable', () => {
    const manager = managerOf(b)
    const cutOff = members('Down', 'Up')
    manager.onMembersChanged(cutOff, 0)
    manager.onMembersChanged(cutOff, 5_000, cutOff.slice(0, 1))
    manager.onMembersChanged(members('-', 'Up'), 5_100)

    expect(said(manager.tick(5_100 + MARGIN))).toBe('')
    expect(said(manager.tick(4_999 + 2 * MARGIN))).toBe('')
    expect(said(manager.tick(5_000 + 2 * MARGIN))).toBe('Start 2.0')
  })
})

describe('SingletonManager on the third-oldest member', () => {
  it('starts the instance only after HandOverDone from both older members', () => {
    const manager = managerOf(c)
    const view = members('Exiting', 'Exiting', 'Up')
    expect(said(manager.onMembersChanged(view, 0))).toBe('a HandOverToMe, b HandOverToMe')
    expect(said(manager.receive(b, done(), 0))).toBe('a HandOverToMe')
    expect(said(manager.receive(a, done(9), 0))).toBe('Start 3.0')
  })

  it("does not wait for a removed member's removal margin if the second-oldest member has since run the instance", () => {
    const manager = managerOf(c)
    manager.onMembersChanged(members('Exiting', 'Up', 'Up'), 0)
    manager.onMembersChanged(members('-', 'Up', 'Up'), 0)
    manager.onInstanceAt(b, 7)
    manager.onMembersChanged(members('-', 'Exiting', 'Up'), 1_000)
    expect(said(manager.receive(b, done(7), 1_000))).toBe('Start 3.0')
  })

  it('does not wait for the removal margin of a member that left while an older member was running the instance', () => {
    const manager = managerOf(c)
    manager.onMembersChanged(members('Up', 'Exiting', 'Up'), 0)
    manager.onMembersChanged(members('Up', '-', 'Up'), 500)
    manager.onMembersChanged(members('Exiting', '-', 'Up'), 1_000)
    expect(said(manager.receive(a, done(7), 1_000))).toBe('Start 3.0')
  })
})

describe('SingletonManager handing over the message backlog of a singleton', () => {
  const ASK = { type: 'HandOverToMe' } as const
  const steps: Record<string, (manager: SingletonManager) => readonly ManagerEffect[] | void> = {
    'b asks': (manager) => manager.receive(b, ASK, 0),
    'c asks': (manager) => manager.receive(c, ASK, 0),
    'b takes': (manager) => manager.onBacklogTaken(b),
    'c takes': (manager) => manager.onBacklogTaken(c),
    'b refuses': (manager) => manager.onBacklogRefused(b),
    'b exits': (manager) => manager.onMembersChanged(members('Exiting', 'Exiting', 'Up'), 0),
    'b is removed': (manager) => manager.onMembersChanged(members('Exiting', '-', 'Up'), 0),
    'all exit': (manager) => manager.onMembersChanged(members('Exiting', 'Exiting', 'Exiting'), 0),
    downed: (manager) => manager.abort(),
    growing: (manager) => manager.onBacklogState('Growing', 0),
    complete: (manager) => manager.onBacklogState('Complete', 0),
    late: (manager) => manager.onBacklogState('Complete', 13_000),
    none: (manager) => manager.onBacklogState('None', 0),
  }

  it.each([
    ['b asks, growing', ''],
    ['complete', ''],
    ['b asks, complete, complete', 'PassOn b'],
    ['b asks, growing, none', 'b HandOverDone'],
    ['b asks, complete, b takes, none', 'PassOn b, b HandOverDone'],
    ['b asks, c asks, complete, b takes, none', 'PassOn b, b HandOverDone, c HandOverDone'],
    ['b asks, c asks, complete, b refuses, complete', 'PassOn b, PassOn c'],
    ['b asks, c asks, complete, b exits, complete, b refuses, complete', 'PassOn b, PassOn c'],
    ['b asks, c asks, b is removed, complete', 'PassOn c'],
    ['c asks, complete, b asks, c takes, none, b asks', 'PassOn c, c HandOverDone'],
    ['b asks, complete, late, none', 'PassOn b, DropBacklog, b HandOverDone'],
    ['all exit, growing', 'DropBacklog'],
    ['b asks, downed, complete', 'DropBacklog'],
  ])(
    'produces the expected effects on the leaving member (events: %s; effects: %s)',
    (script, expected) => {
      const manager = managerOf(a)
      manager.onMembersChanged(members('Up', 'Up', 'Up'), 0)
      manager.onMembersChanged(members('Exiting', 'Up', 'Up'), 0)
      manager.onBacklogState('Open', 0)
      manager.onInstanceStopped(0)
      const effects = script.split(', ').flatMap((step) => steps[step]?.(manager) ?? [])

      const isNudge = (each: ManagerEffect) =>
        each.type === 'Send' && each.message.type === 'TakeOverFromMe'
      expect(said(effects.filter((each) => !isNudge(each)))).toBe(expected)
    },
  )

  it('the successor accepts the backlog only until it is Exiting itself or has started the instance', () => {
    const [leaving, starting] = [managerOf(b), managerOf(b)]
    for (const manager of [leaving, starting])
      manager.onMembersChanged(members('Exiting', 'Up', 'Up'), 0)
    expect(leaving.acceptsBacklog).toBe(true)
    leaving.onMembersChanged(members('Exiting', 'Exiting', 'Up'), 0)
    starting.receive(a, done(), 0)
    expect([leaving.acceptsBacklog, starting.acceptsBacklog]).toEqual([false, false])
  })
})
