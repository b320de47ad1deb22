import { reportUntrackedChanges } from '@troupe/replicator/spi'
import type { Machine } from './backend.ts'

/** Warns now of the replicated values that were changed outside an update, which a node would find only later. */
export function checkReplicas(machines: readonly Machine[]): void {
  for (const { node } of machines) if (node !== undefined) reportUntrackedChanges(node.data)
}
