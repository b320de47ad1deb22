import type { Cluster } from 'troupe/cluster'
import { type DistributedData, LWWMapKey } from 'troupe'
import type { Takedowns } from './takedowns.ts'

interface CopyingNode {
  readonly name: string
  readonly cluster: Cluster
  readonly data: DistributedData
  readonly flat: { readonly campaigns: ReadonlyMap<string, number> }
  readonly takedowns: Takedowns
  readonly isReady: boolean
  isMember(uid: string): boolean
}

export interface NodeCopy {
  readonly name: string
  readonly revision: number
  readonly pendingTakedowns: number
  /** The number of the node's ad index entries, by `advertiser|campaign`. */
  readonly entries: Readonly<Record<string, number>>
}

/** What each node holds, by node uid. */
const KEY = LWWMapKey.create<string, NodeCopy>('node-copies')

export class NodeCopies {
  readonly #node: CopyingNode
  #announced = ''

  constructor(node: CopyingNode) {
    this.#node = node
  }

  list(): (NodeCopy & { readonly isReachable: boolean })[] {
    const { members, unreachable } = this.#node.cluster.state
    return members
      .flatMap(({ node: { uid } }) => {
        const copy = this.#node.data.read(KEY)?.get(uid)
        return copy
          ? { ...copy, isReachable: !unreachable.some(({ node }) => node.uid === uid) }
          : []
      })
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /**
   * Publishes this node's `NodeCopy`, if the node is ready. Once all members have catalog `revision`, also stops
   * replicating the pauses and removals that this revision already includes.
   */
  async announce(revision: number): Promise<void> {
    const { name, cluster, data, flat, takedowns, isReady } = this.#node
    if (!isReady) return
    const current = this.list().filter((copy) => copy.revision >= revision)
    if (current.length === cluster.state.members.length) takedowns.forgetStored()
    const entries = Object.fromEntries(flat.campaigns)
    const copy = { name, revision, pendingTakedowns: takedowns.pending.size, entries }
    const { uid } = cluster.self
    const text = JSON.stringify(copy)
    if (text === this.#announced && data.read(KEY)?.has(uid)) return
    this.#announced = text
    await data.update(KEY, (map) => {
      for (const other of Array.from(map.keys())) if (!this.#node.isMember(other)) map.remove(other)
      map.put(uid, copy)
    })
  }
}
