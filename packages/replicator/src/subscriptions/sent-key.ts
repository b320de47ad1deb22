import type { ActorRef } from '@troupe/actor'
import { isSharded } from '@troupe/actor/spi'
import { registerWireValue } from '@troupe/cluster/spi'
import { type Crdt, type CrdtType, crdtTypeNamed } from '@troupe/crdt'
import type { Key } from '../key.ts'
import { UNKNOWN_TYPE } from '../replies.ts'

/** The key in a notification. A sharded actor may run on another node, and a key's `type` is not serializable. */
export function keyFor(subscriber: ActorRef<never>, key: Key<Crdt, unknown>): Key<Crdt, unknown> {
  return isSharded(subscriber) ? new SentKey(key.name, key.type) : key
}

class SentKey {
  readonly name: string
  readonly type: CrdtType<Crdt>

  constructor(name: string, type: CrdtType<Crdt>) {
    this.name = name
    this.type = type
  }
}

registerWireValue<SentKey>({
  name: 'ReplicatedKey',
  Class: SentKey,
  write: ({ name, type }) => [name, type.typeName],
  read: (data) => {
    const [name, typeName] = Array.isArray(data) ? (data as readonly unknown[]) : []
    if (typeof name !== 'string' || typeof typeName !== 'string') throw new TypeError('malformed key')
    return new SentKey(name, crdtTypeNamed(typeName) ?? UNKNOWN_TYPE)
  },
})
