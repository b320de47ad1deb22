// The values of the `use-reports` fixture: the facts that nodes with the feature `UseReports` send.
import { encodeFact, type Fact } from '../../packages/replicator/src/wire/facts.ts'
import type { ReplicatorMessage } from '../../packages/replicator/src/wire/protocol.ts'

export const REPORTED_AT = 7

export const REPORTED_FACTS: readonly Fact[] = [
  { kind: 'Used', name: 'vues/é', at: 1 },
  { kind: 'Crashed', at: 2 },
  { kind: 'Evicted', name: 'a:1#uid-1', at: 3 },
]

export const USE_REPORT: ReplicatorMessage = {
  type: 'Ages',
  number: 1,
  ages: REPORTED_FACTS.map((fact) => encodeFact(fact, REPORTED_AT)),
}
