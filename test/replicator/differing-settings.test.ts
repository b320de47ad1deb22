import type { Member } from '@troupe/cluster'
import type { ReplicatorSettings } from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { replicatedCluster } from './fixture.ts'

const DAY_MS = 86_400_000
const TOMBSTONES_DIFFER =
  'tombstoneMs differs between nodes; removed entries may reappear. Use the same value on all nodes'
const EXPIRY_DIFFERS =
  'expireAfterMs differs between nodes; keys may expire late. Use the same value on all nodes'
const NEIGHBOURS_DIFFER =
  'areNeighbours differs between two nodes; replication may take seconds. Use the same symmetric function on all nodes'

it('two nodes with different tombstoneMs settings both log the mismatch', async () => {
  const logs = new CapturedLogs()
  await using cluster = await replicatedCluster({
    logger: () => logs.logger,
    replicator: ({ name }) => (name === 'c' ? { tombstoneMs: DAY_MS / 2 } : {}),
  })
  await cluster.clock.advance('5s')

  const [a, b, c] = cluster.nodes.map(({ address }) => address)
  const lines = logs.withPhrase(TOMBSTONES_DIFFER).map(({ fields }) => fields)
  expect(lines).toHaveLength(4)
  expect(lines).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ node: a, here: DAY_MS / 2, there: DAY_MS }),
      expect.objectContaining({ node: b, here: DAY_MS / 2, there: DAY_MS }),
      expect.objectContaining({ node: c, here: DAY_MS, there: DAY_MS / 2 }),
    ]),
  )
})

it('two nodes with different expireAfterMs settings both log the mismatch', async () => {
  const logs = new CapturedLogs()
  const expireAfterMs = { 'session-*': 60_000, token: 1_000 }
  await using cluster = await replicatedCluster({
    logger: () => logs.logger,
    replicator: ({ name }) => ({
      expireAfterMs: name === 'c' ? { 'session-*': 60_000 } : { token: 1_000, 'session-*': 60_000 },
    }),
  })
  await cluster.clock.advance('5s')

  const [a, b, c] = cluster.nodes.map(({ address }) => address)
  const lines = logs.withPhrase(EXPIRY_DIFFERS).map(({ fields }) => fields)
  expect(lines).toHaveLength(4)
  expect(lines).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ self: a, node: c, here: expireAfterMs }),
      expect.objectContaining({ self: b, node: c, here: expireAfterMs }),
      expect.objectContaining({ self: c, node: a, here: { 'session-*': 60_000 } }),
    ]),
  )
})

describe('the areNeighbours setting', () => {
  /** The pairs that were named, with what each side says of itself. */
  const named = async (
    areNeighboursOf: (name: string) => ReplicatorSettings['areNeighbours'],
  ): Promise<readonly string[]> => {
    const logs = new CapturedLogs()
    await using cluster = await replicatedCluster({
      logger: () => logs.logger,
      replicator: ({ name }) => {
        const areNeighbours = areNeighboursOf(name)
        return areNeighbours === undefined ? {} : { areNeighbours }
      },
    })
    await cluster.nodes[2].restart()
    await cluster.form()
    await cluster.clock.advance('5s')
    const lines = logs.withPhrase(NEIGHBOURS_DIFFER).map(({ fields }) => fields)
    return [
      ...new Set(lines.map(({ self, node, here, there }) => [self, here, node, there].join(' '))),
    ].toSorted()
  }
  const nameOf = ({ node }: Member): string => node.address.charAt(0)

  it('causes no mismatch log when all nodes use the same symmetric function', async () => {
    expect(await named(() => (a, b) => [a, b].map(nameOf).includes('b'))).toEqual([])
  })

  it('is logged as a mismatch if the function is not symmetric, by both nodes of each pair that disagrees', async () => {
    expect(await named(() => (a) => nameOf(a) !== 'a')).toEqual([
      'a:2551 NotYou b:2551 You',
      'a:2551 NotYou c:2551 You',
      'b:2551 You a:2551 NotYou',
      'c:2551 You a:2551 NotYou',
    ])
  })

  it('is logged as a mismatch when one node leaves it unset and the others set it', async () => {
    expect(await named((name) => (name === 'a' ? undefined : () => true))).toEqual([
      'a:2551 Everybody b:2551 You',
      'a:2551 Everybody c:2551 You',
      'b:2551 You a:2551 Everybody',
      'c:2551 You a:2551 Everybody',
    ])
  })
})
