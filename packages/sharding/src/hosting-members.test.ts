import type { ClusterState, Member } from '@troupe/cluster'
import { expect, it } from 'vitest'
import { homesOnCurrentMembers } from './hosting-members.ts'

it('homesOnMembers omits a shard whose owner is an earlier incarnation of a current member', () => {
  const here = { address: 'a:1', uid: 'A' }
  const restarted = { address: 'b:1', uid: 'B2' }
  const members = [here, restarted].map((node) => ({ node }) as Member)
  const homes = new Map([
    [3, { node: here, epoch: 1 }],
    [4, { node: { address: 'b:1', uid: 'B1' }, epoch: 2 }],
  ])

  const found = homesOnCurrentMembers(homes, { members } as unknown as ClusterState)

  expect([...found.keys()]).toEqual([3])
})
