import { formatDigest } from '@troupe/crdt'
import type { RunningNode } from '../node/running-node.ts'
import type { Backend } from './backend.ts'

export function areMirrorsCurrent(backend: Backend): boolean {
  const { machines, store } = backend
  const node = machines.find((machine) => machine.node !== undefined)?.node
  if (store.hasLateWrite && node !== undefined) {
    // Only the next periodic scan would find that write, so begin it now.
    store.hasLateWrite = false
    for (const { schedule } of node.mirrors.copiers.values())
      schedule.request(node.timers.elapsed())
  }
  return mirrorsBehind(backend).length === 0
}

export function isScanning({ mirrors }: RunningNode): boolean {
  return mirrors.copiers.values().some(({ schedule }) => schedule.isScanning)
}

/** Returns why each mirror may not yet show the stored states on all running nodes. */
export function mirrorsBehind({ machines }: Backend): string[] {
  const nodes = machines.flatMap(({ node }) => node ?? [])
  const isRunning = (uid: string): boolean => nodes.some(({ cluster }) => cluster.self.uid === uid)
  const problems = new Map<string, string>()
  const first = new Map<string, { readonly node: RunningNode; readonly digest: string }>()
  for (const node of nodes) {
    node.mirrors.observeMembers()
    const hasLostMember = node.cluster.state.members.some((each) => !isRunning(each.node.uid))
    for (const copier of node.mirrors.copiers.values()) {
      for (const { name, map } of copier.replicas) {
        const digest = formatDigest(map?.digest ?? { high: 0, low: 0 })
        const other = first.getOrInsert(name, { node, digest })
        if (hasLostMember) problems.set(name, 'waits for the removal of a node that has stopped')
        else if (copier.behindSince !== undefined || copier.schedule.isScanning)
          problems.set(name, `waits for the store on node ${node.name}`)
        else if (other.digest !== digest && !problems.has(name))
          problems.set(name, `differs between the nodes ${other.node.name} and ${node.name}`)
      }
    }
  }
  return Array.from(problems, ([name, problem]) => `mirror ${name} ${problem}`)
}
