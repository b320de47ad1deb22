import type { ActorSystem } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { RemoteWatch } from '../death-watch/remote-watch.ts'
import type { LinkEnvironment } from '../links/environment.ts'
import type { InboundLinks } from '../links/inbound-links.ts'
import { LargeMessagePaths } from '../links/large-paths.ts'
import { compareText, type UniqueAddress } from '../node-address.ts'
import { Association, type AssociationSnapshot } from './association.ts'
import { DeadRef } from './remote-ref.ts'

/**
 * A node's associations, one per peer address. Each lives from its first message until the peer is removed or long
 * unused.
 */
export class Associations {
  readonly #system: ActorSystem
  readonly #env: LinkEnvironment
  readonly #inboundLinks: InboundLinks
  readonly #remoteWatch: RemoteWatch
  readonly #onNewIncarnation: (peer: UniqueAddress, features: number) => void
  readonly #largePaths: LargeMessagePaths
  readonly #byAddress = new Map<string, Association>()

  constructor(
    system: ActorSystem,
    env: LinkEnvironment,
    inbound: InboundLinks,
    watch: RemoteWatch,
    onNewIncarnation: (peer: UniqueAddress, features: number) => void,
  ) {
    this.#system = system
    this.#env = env
    this.#inboundLinks = inbound
    this.#remoteWatch = watch
    this.#onNewIncarnation = onNewIncarnation
    this.#largePaths = new LargeMessagePaths(env.settings.largeMessagePaths)
  }

  /** Returns the association for `address`, creating it if needed. */
  getOrCreate(address: string): Association {
    let association = this.#byAddress.get(address)
    if (association === undefined) {
      const recipient = serviceDeadRef(this.#system, address)
      association = new Association(
        this.#env,
        address,
        recipient,
        this.#largePaths,
        (peer, features) => {
          // Any earlier incarnation at that address has stopped.
          this.#inboundLinks.closeOtherIncarnations(
            peer,
            'another incarnation of this node has started',
          )
          this.#remoteWatch.onNewIncarnation(peer)
          this.#onNewIncarnation(peer, features)
        },
      )
      this.#byAddress.set(address, association)
    }
    return association
  }

  get(address: string): Association | undefined {
    return this.#byAddress.get(address)
  }

  /**
   * Closes silent links, resends watch messages and reports losses. Also discards unused associations, since no removal
   * is ever reported for a non-member. Returns the nodes with an unacknowledged watch message older than `since`. Call
   * it every `CHECK_EVERY_MS`.
   */
  checkAll(since: number): readonly UniqueAddress[] {
    const overdue: UniqueAddress[] = []
    for (const association of this.#byAddress.values()) {
      this.#reportDrops(association)
      association.checkLinks()
      if (
        association.idleChecks > IDLE_CHECKS_MAX &&
        !this.#inboundLinks.hasLinkOf(association.peer)
      ) {
        this.#byAddress.delete(association.address)
      }
      if (association.unacknowledgedCount === 0) continue
      association.resendWatchMessages()
      overdue.push(...association.overduePeers(since))
    }
    return overdue
  }

  /** Closes the association with a removed incarnation. */
  onNodeRemoved(node: UniqueAddress): void {
    const association = this.#byAddress.get(node.address)
    // Before any handshake, assume that the queued messages are for the removed incarnation.
    if (association === undefined || (association.peer ?? node).uid !== node.uid) return
    this.#byAddress.delete(node.address)
    association.close('NodeRemoved')
    this.#reportDrops(association)
  }

  /**
   * Resolves when all links have sent their pending data, or after `withinMs`. Always waits briefly, so that the last
   * messages can arrive.
   */
  flush(withinMs: number): Promise<void> {
    const { clock, timers } = this.#env.platform
    const deadline = clock.monotonicMs() + withinMs
    return new Promise((resolve) => {
      const look = (): void => {
        let isBusy = false
        for (const association of this.#byAddress.values()) {
          association.flush()
          isBusy ||= association.hasUnsentData
        }
        if (!isBusy || clock.monotonicMs() >= deadline) resolve()
        else timers.start(timerTask(look), POLL_MS)
      }
      timers.start(timerTask(look), POLL_MS)
    })
  }

  /** Closes all associations at shutdown, dropping their queued messages. */
  close(): void {
    for (const association of this.#byAddress.values()) {
      association.close('LinkClosed')
      this.#reportDrops(association)
    }
  }

  #reportDrops(association: Association): void {
    for (const [reason, messages] of association.takeUnreportedDrops()) {
      this.#env.publish({ type: 'MessagesDropped', address: association.address, reason, messages })
    }
  }

  /** Messages that wait for their links. */
  get queuedCount(): number {
    return this.#sum(({ queuedCount }) => queuedCount)
  }

  /** The total of unacknowledged watch messages. */
  get unacknowledgedCount(): number {
    return this.#sum(({ unacknowledgedCount }) => unacknowledgedCount)
  }

  #sum(count: (association: Association) => number): number {
    let sum = 0
    for (const association of this.#byAddress.values()) sum += count(association)
    return sum
  }

  /** The state of each association, sorted by address. */
  get snapshots(): readonly AssociationSnapshot[] {
    return [...this.#byAddress.values()]
      .map(({ snapshot }) => snapshot)
      .sort((a, b) => compareText(a.address, b.address))
  }
}

/** Returns the recipient shown in dead letters for service messages. */
export function serviceDeadRef(system: ActorSystem, address: string): DeadRef {
  return new DeadRef(system, `troupe://${address}/system`)
}

/** The `checkAll` calls after which an unused association is discarded: ten minutes. */
const IDLE_CHECKS_MAX = 600
const POLL_MS = 10
