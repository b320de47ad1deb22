import type { ActorContext, ActorRef } from '@troupe/actor'
import type { Cluster } from '@troupe/cluster'
import type { EnvelopeRouter } from './envelope-router.ts'
import { hasSuccessor } from '../hosting-members.ts'
import type { RegionEffect } from '../messages.ts'
import type { Region } from './region.ts'

/** The time to hand over is up. */
export interface HandOverTimeout {
  readonly type: 'HandOverTimeout'
}

export interface HandOverParts {
  readonly context: ActorContext<HandOverTimeout>
  readonly cluster: Cluster
  /** Of the nodes that host. */
  readonly role: string | undefined
  readonly leaveTimeoutMs: number
  readonly region: Region
  readonly router: Pick<EnvelopeRouter, 'keptMessages' | 'isClosed'>
  readonly perform: (effects: readonly RegionEffect[]) => void
}

/**
 * How far the region of a node that leaves is with handing everything over: asked → announced (no more shards
 * come) → over, when its shards and what waited for others have moved; or, when nobody takes them or time is
 * up, as soon as its entities have stopped.
 */
export class HandOver {
  readonly #parts: HandOverParts
  /** Who waits for the end. */
  #replyTo: ActorRef<'Done'> | undefined
  #isAnnounced = false
  #isTimeUp = false

  constructor(parts: HandOverParts) {
    this.#parts = parts
  }

  begin(replyTo: ActorRef<'Done'>): void {
    const { context, leaveTimeoutMs, region } = this.#parts
    this.#replyTo = replyTo
    region.leave()
    // Also when nobody follows: a coordinator that does not know would give us our shards back for ever.
    this.announce()
    if (!this.#hasSuccessor) {
      this.end()
      return
    }
    context.timers.startSingleTimer('hand-over', { type: 'HandOverTimeout' }, leaveTimeoutMs)
    this.goOn()
  }

  /** To be said again until it is known. */
  announce(): void {
    if (this.#replyTo !== undefined) this.#parts.perform([LEAVING])
  }

  /** The coordinator knows that we leave. */
  announced(): void {
    this.#isAnnounced = true
  }

  membersChanged(): void {
    if (!this.#hasSuccessor) this.end()
  }

  get #hasSuccessor(): boolean {
    const { role, cluster } = this.#parts
    return hasSuccessor(cluster.state, role, cluster.self)
  }

  /** Nobody takes our shards, or not in time. */
  end(): void {
    if (this.#replyTo === undefined) return
    this.#isAnnounced = true
    this.#isTimeUp = true
    this.#parts.perform(this.#parts.region.endHosting())
    this.goOn()
  }

  /** To be called when something has ended, moved or closed. */
  goOn(): void {
    const { region, router, perform } = this.#parts
    const replyTo = this.#replyTo
    if (replyTo === undefined) return
    const hasHandedOn = this.#isTimeUp || router.keptMessages === 0
    const isEmpty = this.#isAnnounced && region.hostedShards.length === 0 && hasHandedOn
    if (!router.isClosed && !isEmpty) return
    this.#replyTo = undefined
    // From here on this node only sends; it may do so until it has left.
    perform(region.endHosting())
    replyTo.tell('Done')
  }
}

const LEAVING: RegionEffect = { type: 'ToCoordinator', message: { type: 'Leaving' } }
