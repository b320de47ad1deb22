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
export class RemoteWatchDriver {
  readonly #transport: RefTransport
  readonly #associations: Associations
  readonly #delivery: Delivery
  readonly #remoteWatch: RemoteWatch

  constructor(
    transport: RefTransport,
    associations: Associations,
    delivery: Delivery,
    watch: RemoteWatch,
  ) {
    this.#transport = transport
    this.#associations = associations
    this.#delivery = delivery
    this.#remoteWatch = watch
    this.#registerProtocols('ordinary', watchProtocol, acknowledgeProtocol)
    this.#registerProtocols('large', watchLargeProtocol, acknowledgeLargeProtocol)
  }

  #registerProtocols(
    stream: 'ordinary' | 'large',
    watch: Protocol<WatchMessage>,
    acknowledge: Protocol<{ readonly upTo: number }>,
  ): void {
    this.#delivery.register(watch, (from, message) => this.#onWatchMessage(stream, from, message))
    this.#delivery.register(acknowledge, (from, { upTo }) =>
      this.#associations.get(from.address)?.onWatchAcknowledged(stream, from, upTo),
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
    if (type === 'Watch') this.#remoteWatch.add(subject, ref)
    else if (type === 'Unwatch') this.#remoteWatch.remove(subject, ref)
    else this.#remoteWatch.onLocalTerminated(ref, subject)
    const result = isRemoved ? 'NodeRemoved' : this.#post(type, ref, subject)
    if (result === 'Overflow') return false
    if (result !== 'Sent' && type === 'Watch') this.#remoteWatch.onRemoteTerminated(ref)
    return true
  }

  #post(kind: WatchMessage['kind'], ref: RemoteRef, subject: LocalRef): ReliablePost {
    subject.publish()
    return this.#associations.getOrCreate(ref.node.address).postReliably(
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

  #onWatchMessage(stream: 'ordinary' | 'large', from: UniqueAddress, message: WatchMessage): void {
    if (!this.#associations.getOrCreate(from.address).acceptWatchMessage(stream, from, message))
      return
    const subject = new RemoteRef(this.#transport, from, message.subjectPath, message.subjectUid)
    if (message.kind === 'DeathNotice') {
      this.#remoteWatch.onRemoteTerminated(subject)
      return
    }
    const target = this.#delivery.findLocalRef(message.targetPath, message.targetUid)
    if (message.kind === 'Watch') this.#remoteWatch.addRemoteWatcher(subject, target)
    else this.#remoteWatch.removeRemoteWatcher(subject, target)
  }
}
