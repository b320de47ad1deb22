// The values of `fixtures/handover-0.6.1.json`, which the build of 0.6.1 has encoded.
import type { BacklogMessage } from '../../packages/cluster/src/singleton/messages.ts'
import type { Fact } from '../../packages/replicator/src/wire/facts.ts'

/** Each message of the protocol `singleton-backlog`. Its values are strings here, in place of the cluster's codec. */
export const BACKLOG: readonly { name: string; message: BacklogMessage }[] = (
  [
    { type: 'Backlog', value: 'thé' },
    { type: 'Relayed', value: 'café' },
    { type: 'BacklogEnd' },
    { type: 'BacklogTaken' },
    { type: 'BacklogRefused' },
  ] as const
).map((message) => ({ name: 'office', message }))

/** A stored copy with every field that 0.6 has added. */
export const COPY: Fact = {
  kind: 'Copy',
  at: 0,
  copy: {
    writer: 'uid-1',
    survivors: ['uid-2'],
    departed: ['uid-1'],
    active: [],
    peers: ['uid-2', 'uid-3'],
    isClosed: true,
    hasOutlived: true,
    successor: 'uid-4',
  },
}
