import { nodeKey } from '@troupe/cluster/spi'
import { expect, it } from 'vitest'
import { Counters, type Environment } from '../environment.ts'
import { defaultReplicatorSettings } from '../settings.ts'
import type { Entry, ReplicaTable } from '../table/replica-table.ts'
import type { ReplicatorMessage } from '../wire/protocol.ts'
import { Dissemination } from './dissemination.ts'
import { TombstoneHorizon } from './tombstone-horizon.ts'

function disseminationOf(table: object, env: Partial<Environment>) {
  const all = {
    settings: defaultReplicatorSettings,
    counters: new Counters(),
    now: () => 0,
    wallMs: () => 0,
    ...env,
  }
  return new Dissemination(
    all as Environment,
    table as ReplicaTable,
    new TombstoneHorizon(1_000, 0),
  )
}

it('Dissemination tells a syncing peer at once that its sync is Complete when the only key left to send no longer exists', () => {
  const said: ReplicatorMessage['type'][] = []
  const dissemination = disseminationOf(
    { find: () => undefined },
    {
      settings: { ...defaultReplicatorSettings, windowBytes: 1_000 },
      post: (_to, { type }) => void said.push(type),
    },
  )
  const b = { address: 'b:1', uid: 'B' }
  dissemination.addPeer(b, true)
  dissemination.queueFullState(nodeKey(b), [{ name: 'gone', changes: 1 } as Entry])
  dissemination.flush(0)

  dissemination.peer(nodeKey(b))?.allowSendDelay()
  dissemination.peer(nodeKey(b))?.comparisonFinished()
  expect(dissemination.flush(0)).toBe(false)
  expect(said).toEqual(['Complete'])
})

it('Dissemination logs an error for a key that is too large to send, and still sends the other keys', () => {
  const sent: string[] = []
  const reported: string[] = []
  const states = new Map([
    ['large', new Uint8Array(1_100_000)],
    ['small', new Uint8Array(10)],
  ])
  const entryOf = (name: string): Entry => ({ name, changes: 1 }) as Entry
  const dissemination = disseminationOf(
    {
      find: entryOf,
      encodeDelta: ({ name }: Entry) => ({ state: states.get(name), upTo: 1 }),
    },
    {
      post: (_to, message) => void sent.push('name' in message ? message.name : message.type),
      log: {
        error: ({ key, err }: { key: string; err: Error }) =>
          void reported.push(`${key}: ${String(err)}`),
      } as unknown as Environment['log'],
    },
  )
  const b = { address: 'b:1', uid: 'B' }
  dissemination.addPeer(b, true)
  dissemination.queueFullState(nodeKey(b), [entryOf('large'), entryOf('small')])
  dissemination.flush(0)

  expect(sent).toEqual(['small'])
  expect(reported).toEqual([expect.stringContaining('large: RangeError: its removals take')])
})
