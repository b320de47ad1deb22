import type { ActorSystem } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { RemoteWatch } from '../death-watch/remote-watch.ts'
import type { LinkEnvironment } from '../links/environment.ts'
import type { InboundLinks } from '../links/inbound-links.ts'
import { LargePaths } from '../links/large-paths.ts'
import { compareText, type UniqueAddress } from '../node-address.ts'
import { Association, type AssociationSnapshot } from './association.ts'
import { DeadRef } from './remote-ref.ts'

/**
 * The associations of a node, by address: one for every address it has to do with, from the first message
 * until nobody is there any more.
 */
export class Associations {
  readonly #system: ActorSystem
  readonly #env: LinkEnvironment
  readonly #inbound: InboundLinks
  readonly #watch: RemoteWatch
  readonly #onMet: (peer: UniqueAddress, features: number) => void
  readonly #largePaths: LargePaths
  readonly #byAddress = new Map<string, Association>()

  constructor(
    system: ActorSystem,
    env: LinkEnvironment,
    inbound: InboundLinks,
    watch: RemoteWatch,
    onMet: (peer: UniqueAddress, features: number) => void,
  ) {
    this.#system = system
    this.#env = env
    this.#inbound = inbound
    this.#watch = watch
    this.#onMet = onMet
    this.#largePaths = new LargePaths(env.settings.largeMessagePaths)
  }

  /** The one for `address`; a new one if there is none. */
  for(address: string): Association {
    let association = this.#byAddress.get(address)
    if (association === undefined) {
      const recipient = servicesAt(this.#system, address)
      association = new Association(
        this.#env,
        address,
        recipient,
        this.#largePaths,
        (peer, features) => {
          // Whatever ran at that address before has ended.
          this.#inbound.closeOthersAt(peer, 'another incarnation of this node has started')
          this.#watch.nodeStarted(peer)
          this.#onMet(peer, features)
        },
      )
      this.#byAddress.set(address, association)
    }
    return association
  }

  known(address: string): Association | undefined {
    return this.#byAddress.get(address)
  }

  /**
   * To be called every `LOOK_EVERY_MS`: gives up silent links, sends watch messages again, reports losses,
   * and forgets visitors: nodes that have never become members, of which nobody says that they are gone.
   * Returns the nodes that have not acknowledged a watch message from before `since`.
   */
  look(since: number): readonly UniqueAddress[] {
    const overdue: UniqueAddress[] = []
    for (const association of this.#byAddress.values()) {
      this.#reportDrops(association)
      association.look()
      if (association.looksAtRest > AT_REST_MAX && !this.#inbound.hasLinkOf(association.peer)) {
        this.#byAddress.delete(association.address)
      }
      if (association.unacknowledged === 0) continue
      association.resend()
      overdue.push(...association.overdue(since))
    }
    return overdue
  }

  /** Nothing is sent to that incarnation any more. */
  nodeRemoved(node: UniqueAddress): void {
    const association = this.#byAddress.get(node.address)
    // When we have never met anybody there, it was this incarnation that messages wait for.
    if (association === undefined || (association.peer ?? node).uid !== node.uid) return
    this.#byAddress.delete(node.address)
    association.close('NodeRemoved')
    this.#reportDrops(association)
  }

  /**
   * Resolves when the host has taken everything that links have, or after `withinMs`; not at once, so
   * that what was sent just before has a moment to arrive.
   */
  flushed(withinMs: number): Promise<void> {
    const { clock, timers } = this.#env.platform
    const deadline = clock.monotonicMs() + withinMs
    return new Promise((resolve) => {
      const look = (): void => {
        let isBusy = false
        for (const association of this.#byAddress.values()) {
          association.flush()
          isBusy ||= association.isBusy
        }
        if (!isBusy || clock.monotonicMs() >= deadline) resolve()
        else timers.start(timerTask(look), POLL_MS)
      }
      timers.start(timerTask(look), POLL_MS)
    })
  }

  /** The node shuts down: what still waits is lost. */
  close(): void {
    for (const association of this.#byAddress.values()) {
      association.close('LinkClosed')
      this.#reportDrops(association)
    }
  }

  #reportDrops(association: Association): void {
    for (const [reason, messages] of association.takeUnreported()) {
      this.#env.publish({ type: 'MessagesDropped', address: association.address, reason, messages })
    }
  }

  /** Messages that wait for their links. */
  get queued(): number {
    return this.#sum(({ queued }) => queued)
  }

  /** Watch messages that nobody has acknowledged yet. */
  get unacknowledged(): number {
    return this.#sum(({ unacknowledged }) => unacknowledged)
  }

  #sum(count: (association: Association) => number): number {
    let sum = 0
    for (const association of this.#byAddress.values()) sum += count(association)
    return sum
  }

  /** How the node stands with each address, by address. */
  get snapshots(): readonly AssociationSnapshot[] {
    return [...this.#byAddress.values()]
      .map(({ snapshot }) => snapshot)
      .sort((a, b) => compareText(a.address, b.address))
  }
}

/** The recipient that dead letters name for messages of services. */
export function servicesAt(system: ActorSystem, address: string): DeadRef {
  return new DeadRef(system, `troupe://${address}/system`)
}

/** Looks, one a second: ten minutes. */
const AT_REST_MAX = 600
const POLL_MS = 10
