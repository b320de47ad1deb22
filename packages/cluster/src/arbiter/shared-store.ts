import type { ActorSystem, Extension } from '@troupe/actor'
import { record, string } from '@troupe/crdt/wire'
import type { Protocol } from '../links/protocol.ts'
import type { LocalNode } from '../local-node.ts'
import { sameNode } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'

/** Distinguishes a store from its copies in a cluster with seeds. */
export interface StoreProof {
  /** Equal on nodes that must share one store, also if one of them uses a copy. */
  readonly identity: string
  /** Checks whether this store contains `uid`. Each node writes its uid to its store before joining. */
  hasSeen(uid: string): Promise<boolean>
}

/** State shared between the cluster and the store's owner. One per system. */
export class SharedStore {
  /** Verifies that joining nodes use the same store. The store's owner sets it before the cluster starts. */
  proof: StoreProof | undefined
  #stopReason: string | undefined
  #stopAllNodes: ((evidence: string) => void) | undefined

  static get(system: ActorSystem): SharedStore {
    return system.extension(extension)
  }

  /** Set once the store is known to have gone back in time. Nothing may be written to it from then on. */
  get stopReason(): string | undefined {
    return this.#stopReason
  }

  /** Stops all members, because any of them may hold state that the store has lost. */
  onRollback(evidence: string): void {
    if (this.#stopReason !== undefined) return
    this.#stopReason = `the store has gone back in time (${evidence}); it was restored, or a failover lost commits. After a restore under running nodes, stop all nodes and restore again`
    this.#stopAllNodes?.(evidence)
  }

  /** Connects to the cluster, to send and receive rollback reports. `shutDown` stops this node without a handoff. */
  attach(remoting: Remoting, node: LocalNode, shutDown: (reason: string) => void): void {
    const { self, system } = remoting
    remoting.register(rollbackProtocol, (from, { evidence }) => {
      if (node.state.members.some((member) => sameNode(member.node, from)))
        this.onRollback(evidence)
    })
    this.#stopAllNodes = (evidence) => {
      system.log.error(
        { evidence },
        'the store has gone back in time; stopping all nodes. After a restore under running nodes, restore again while they are stopped',
      )
      const message = { evidence: evidence.slice(0, EVIDENCE_MAX) }
      for (const member of node.state.members)
        if (!sameNode(member.node, self)) remoting.post(member.node, rollbackProtocol, message)
      shutDown(this.#stopReason as string)
    }
  }
}

const extension: Extension<SharedStore> = { name: 'shared-store', create: () => new SharedStore() }

/** The longest rollback description sent to peers, in UTF-16 code units. */
const EVIDENCE_MAX = 2_000

const rollbackProtocol: Protocol<{ readonly evidence: string }> = {
  name: 'store-went-back',
  stream: 'control',
  codec: () => record({ evidence: string({ maxBytes: 3 * EVIDENCE_MAX }) }),
  expiresAfterMs: 5_000,
  isRepeated: true,
  isUrgent: true,
}
