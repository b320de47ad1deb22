import type { LocalRef, SystemMessage } from '@troupe/actor/spi'
import type { UniqueAddress } from '../node-address.ts'
import type { ReliablePost } from '../remote/association.ts'
import type { Protocol } from '../links/protocol.ts'
import type { Associations } from '../remote/associations.ts'
import type { Delivery } from '../remote/delivery.ts'
import { type RefTransport, RemoteRef } from '../remote/remote-ref.ts'
import type { RemoteWatch } from './remote-watch.ts'
import {
  acknowledgeLargeProtocol,
  acknowledgeProtocol,
  type WatchMessage,
  watchLargeProtocol,
  watchProtocol,
} from './system-messages.ts'

/** Carries watches and death notices between nodes, and ensures that every watch ends. */
export class Watching {
  readonly #transport: RefTransport
  readonly #associations: Associations
  readonly #delivery: Delivery
  readonly #watch: RemoteWatch

  constructor(
    transport: RefTransport,
    associations: Associations,
    delivery: Delivery,
    watch: RemoteWatch,
  ) {
    this.#transport = transport
    this.#associations = associations
    this.#delivery = delivery
    this.#watch = watch
    this.#register('ordinary', watchProtocol, acknowledgeProtocol)
    this.#register('large', watchLargeProtocol, acknowledgeLargeProtocol)
  }

  #register(
    stream: 'ordinary' | 'large',
    watch: Protocol<WatchMessage>,
    acknowledge: Protocol<{ readonly upTo: number }>,
  ): void {
    this.#delivery.register(watch, (from, message) => this.#received(stream, from, message))
    this.#delivery.register(acknowledge, (from, { upTo }) =>
      this.#associations.known(from.address)?.acknowledged(stream, from, upTo),
    )
  }

  /**
   * Records a watch message, and sends it unless the peer `isRemoved`. Returns false if too many are unacknowledged.
   */
  tellSystem(ref: RemoteRef, message: SystemMessage, isRemoved: boolean): boolean {
    const subject = message.ref as LocalRef | undefined
    const { type } = message
    if (subject === undefined) return true
    if (type !== 'Watch' && type !== 'Unwatch' && type !== 'DeathNotice') return true
    if (type === 'Watch') this.#watch.add(subject, ref)
    else if (type === 'Unwatch') this.#watch.remove(subject, ref)
    else this.#watch.ended(ref, subject)
    const result = isRemoved ? 'NodeRemoved' : this.#post(type, ref, subject)
    if (result === 'Overflow') return false
    if (result !== 'Sent' && type === 'Watch') this.#watch.terminated(ref)
    return true
  }

  #post(kind: WatchMessage['kind'], ref: RemoteRef, subject: LocalRef): ReliablePost {
    subject.publish()
    return this.#associations.for(ref.node.address).postReliably(
      {
        kind,
        targetPath: ref.localPath,
        targetUid: ref.uid,
        subjectPath: subject.path,
        subjectUid: subject.uid,
      },
      ref,
    )
  }

  #received(stream: 'ordinary' | 'large', from: UniqueAddress, message: WatchMessage): void {
    if (!this.#associations.for(from.address).accept(stream, from, message)) return
    const subject = new RemoteRef(this.#transport, from, message.subjectPath, message.subjectUid)
    if (message.kind === 'DeathNotice') {
      this.#watch.terminated(subject)
      return
    }
    const target = this.#delivery.find(message.targetPath, message.targetUid)
    if (message.kind === 'Watch') this.#watch.watchedBy(subject, target)
    else this.#watch.unwatchedBy(subject, target)
  }
}
