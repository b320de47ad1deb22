import type { Logger } from '@troupe/actor'
import { isWorthALine } from '@troupe/actor/spi'
import type { ReplicatorHost } from './replicator.ts'

/** What a replicator has to say to whoever looks after the node. */
type Reports = Pick<
  ReplicatorHost,
  'refused' | 'settingDiffers' | 'notEncodable' | 'notStored' | 'cameBack' | 'functionFailed'
>

/** Has it said by a log; `self`: the address of this node. */
export function reportsTo(log: Logger, self: string): Reports {
  return {
    refused: (from, key, reason, count) => {
      if (!isWorthALine(count)) return
      log.warn({ from: from.address, key, reason, count }, 'replicated changes refused')
    },
    settingDiffers: ({ address }, { name, ...values }) =>
      log.warn({ self, node: address, ...values }, SETTINGS_DIFFER[name]),
    notEncodable: (key, error) =>
      log.error({ key, err: error }, 'replicated value could not be encoded'),
    notStored: (error, count) => {
      if (isWorthALine(count)) log.error({ err: error, count }, 'durable keys not stored')
    },
    cameBack: ({ awayMs, isTakenBack, keys, lost }) => {
      const fields = { awayMs, keys, lost: lost.length, names: lost.slice(0, NAMES_MAX) }
      if (isTakenBack) log.info(fields, 'durable keys restored after a long downtime')
      else
        log.warn(
          fields,
          'stale durable keys replaced by the state of the cluster after a long downtime',
        )
    },
    functionFailed: (error, count) => {
      if (isWorthALine(count)) log.error({ err: error, count }, 'replicated data callback failed')
    },
  }
}

export const CLOCK_BEHIND =
  'clock skew: this node is more than a minute behind most others and rejects their writes. Correct its clock'

export const CLOCK_AHEAD =
  'clock skew: this node is, or was, more than a minute ahead of most others, which reject its writes. Correct its clock, then restart it'

const SETTINGS_DIFFER = {
  tombstoneMs:
    'tombstoneMs differs between nodes; removed entries may reappear. Use the same value on all nodes',
  expireAfterMs:
    'expireAfterMs differs between nodes; keys may expire late. Use the same value on all nodes',
  areNeighbours:
    'areNeighbours differs between two nodes; replication may take seconds. Use the same symmetric function on all nodes',
} as const
const NAMES_MAX = 20
