import { describe, expect, it } from 'vitest'
import { runHealthChecks, isReadyStatus } from './health.ts'
import { managementView } from './management-view.ts'

const withTimeout = <T>(answer: T | Promise<T>) => Promise.race([answer, settled()])

async function settled(): Promise<'late'> {
  for (let i = 0; i < 10; i++) await Promise.resolve()
  return 'late'
}

describe('health checks', () => {
  it('list each check that returns false, rejects or times out, with the reason', async () => {
    const checks = {
      well: () => true,
      ill: () => false,
      broken: () => Promise.reject(new Error('no disk')),
      slow: () => new Promise<boolean>(() => {}),
    }
    expect(await runHealthChecks(checks, withTimeout)).toEqual({
      isHealthy: false,
      failed: ['ill', 'broken: Error: no disk', 'slow: timed out'],
    })
    expect(await runHealthChecks({ well: () => true }, withTimeout)).toEqual({
      isHealthy: true,
      failed: [],
    })
  })

  it('isReadyStatus returns true for a node that is Up, and false for one that is joining, leaving or down', () => {
    const states = ['Joining', 'Up', 'Leaving', 'Exiting', 'Down'] as const
    expect(states.filter(isReadyStatus)).toEqual(['Up'])
    expect(isReadyStatus(undefined)).toBe(false)
  })
})

describe('managementView', () => {
  it('sets isReachable for each member', () => {
    const member = (uid: string) => ({
      node: { address: `${uid}:1`, uid },
      status: 'Up' as const,
      roles: ['web'],
      upNumber: 1,
      isReplaced: false,
    })
    const [one, two] = [member('a'), member('b')]
    const state = { members: [one, two], unreachable: [two], leader: one.node }
    const view = managementView(one.node, state, new Map())
    expect(view.members.map(({ address, isReachable }) => `${address} ${isReachable}`)).toEqual([
      'a:1 true',
      'b:1 false',
    ])
  })
})
