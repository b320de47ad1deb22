import { BusyPoll } from '@troupe/cluster/spi'
import { afterEach, expect, it, vi } from 'vitest'
import { startCluster } from '../support/real-nodes.ts'

afterEach(() => vi.restoreAllMocks())

it.each([
  { name: 'on with busyPollMs', settings: { busyPollMs: 0.2 }, isAwake: true },
  { name: 'off by default', settings: {}, isAwake: false },
])(
  'cluster nodes busy-poll only if busyPollMs is set (polling is $name)',
  async ({ settings, isAwake }) => {
    const arrived = vi.spyOn(BusyPoll.prototype, 'onFrameReceived')

    const nodes = await startCluster(2, settings)

    expect(arrived.mock.calls.length > 0).toBe(isAwake)
    await Promise.all(nodes.map(({ system }) => system.terminate()))
  },
)
