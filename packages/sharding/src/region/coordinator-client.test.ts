import type { Member } from '@troupe/cluster'
import { expect, it } from 'vitest'
import type { Environment } from '../environment.ts'
import type { CoordinatorMessage } from '../messages.ts'
import { CoordinatorClient } from './coordinator-client.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }

it('CoordinatorClient accepts a HandOff from the coordinator but not from another member (actor-ts #584)', () => {
  const members = [a, b].map((node, i) => ({ node, upNumber: i + 1 }) as Member)
  const talk = new CoordinatorClient(
    {
      cluster: { self: b, state: { members } },
      links: { sendToCoordinator: () => {} },
    } as unknown as Environment,
    () => ({}) as never,
  )
  talk.onMembersChanged()
  const handOff: CoordinatorMessage = { type: 'HandOff', shard: 1, epoch: 1 }

  expect(talk.receive(a, handOff)).toBe(handOff)
  expect(talk.receive(b, handOff)).toBeUndefined()
})
