import { type ActorCell, actorName, isBusy, type SystemCore } from '@troupe/actor/spi'
import { mutationDetectorOf } from '@troupe/replicator/spi'
import type { RunningNode } from '../node/running-node.ts'
import { type Backend, type Machine, waitFor } from './backend.ts'

/**
 * Reports replicated values mutated in place. Skips nodes where app code is running, because that code may still undo
 * the mutation.
 */
export function checkReplicas({ machines, record }: Backend): void {
  for (const { name, node } of machines)
    if (node !== undefined && !record.timeline.isRunningOn(name) && !hasBusyActor(node))
      for (const each of mutationDetectorOf(node.data).findMutations()) each.report()
}

/**
 * Like `checkReplicas`, but includes busy nodes, and waits up to a minute for mutations to be undone. Runs only on
 * virtual time under `strict: 'warnings'`. Returns undefined if there is nothing to await.
 */
export function awaitReplicas(
  backend: Backend,
  machines: readonly Machine[] = backend.machines,
): Promise<void> | undefined {
  if (!backend.isVirtual || !backend.record.listsWarnings) return undefined
  const found = machines.flatMap(({ node }) =>
    node ? mutationDetectorOf(node.data).findMutations() : [],
  )
  if (found.length === 0) return undefined
  if (machines === backend.machines) backend.record.lastCheck = undefined
  return waitFor(backend, () => !found.some((each) => each.remains()), 60_000).then(() => {
    for (const each of found) if (each.remains()) each.report()
  })
}

function hasBusyActor({ system }: RunningNode): boolean {
  const cells = [...((system as unknown as SystemCore).systemGuardian.parent?.children ?? [])]
  for (const cell of cells as ActorCell[]) {
    if (isBusy(cell) && actorName(cell) !== undefined) return true
    for (const child of cell.children) cells.push(child)
  }
  return false
}
