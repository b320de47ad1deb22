// The values of the `replica-ages` fixture.
import type { Header } from '../../packages/replicator/src/durable/durable-record.ts'
import type { EncodedFact } from '../../packages/replicator/src/wire/facts.ts'
import type { CopyInfo } from '../../packages/replicator/src/wire/copy-info.ts'
import type { ReplicatorMessage } from '../../packages/replicator/src/wire/protocol.ts'

const copy: CopyInfo = { writer: 'uid-1', survivors: ['uid-2'], departed: ['uid-1'], active: [] }

/** An age of each kind that 0.5.0 has. A later kind needs a list of its own. */
const AGES: readonly EncodedFact[] = [
  { kind: 'Running', name: '', ageMs: 2 ** 35 },
  { kind: 'Used', name: 'vues/é', ageMs: 0 },
  { kind: 'Deleted', name: 'two words', ageMs: 1 },
  { kind: 'Departed', name: 'uid-3', ageMs: 300 },
  { kind: 'Active', name: 'a remnant', ageMs: 0 },
  { kind: 'Inactive', name: 'another remnant', ageMs: 70_000 },
  { kind: 'HandedOver', name: '7', ageMs: 0 },
  { kind: 'Retired', name: '["uid-3","uid-2"]', ageMs: 5 },
  { kind: 'Outlived', name: 'uid-4', ageMs: 6 },
  { kind: 'Expires', name: '{"vues/*":60000}', ageMs: 7 },
  { kind: 'Copy', name: JSON.stringify(copy), ageMs: 8 },
  { kind: 'Forgotten', name: 'a third remnant', ageMs: 9 },
]

/** The messages and steps that need the feature `ReplicaAges`. */
export const AGE_MESSAGES: readonly ReplicatorMessage[] = [
  { type: 'Ages', number: 300, ages: AGES },
  { type: 'AgesTaken', number: 300 },
  ...(['Inactive', 'Forget', 'Forgotten'] as const).map((step) => ({
    type: 'Step' as const,
    round: 4,
    step,
    names: ['a remnant'],
  })),
]

/** A header of the durable keys with every optional field. */
export const HEADER: Header = {
  replica: 'uid-5',
  aliveAt: 1.75e12,
  ages: AGES,
  notedAt: 1.75e12 + 1,
  writer: 'uid-1',
  unsent: ['vues/é'],
}
