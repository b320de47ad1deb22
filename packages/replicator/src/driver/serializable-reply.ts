import { findCrdtType, registerWireValue } from '@troupe/cluster/spi'
import type { Crdt, CrdtType } from '@troupe/crdt'
import { type SubscribeReply, UNKNOWN_TYPE } from '../replies.ts'
import type { ChangedNames } from '../subscriptions/changed-names.ts'

/** Makes a notification serializable for a sharded actor, which may run on another node. */
export function toSerializableReply(
  reply: SubscribeReply<Crdt, unknown>,
): SubscribeReply<Crdt, unknown> {
  const key = new PortableKey(reply.key.name, reply.key.type)
  if (reply.type !== 'Changed') return { ...reply, key }
  return { ...reply, key, changed: new PortableNames(reply.changed) }
}

class PortableKey {
  readonly name: string
  readonly type: CrdtType<Crdt>

  constructor(name: string, type: CrdtType<Crdt>) {
    this.name = name
    this.type = type
  }
}

class PortableNames implements ChangedNames {
  readonly added: readonly unknown[]
  readonly updated: readonly unknown[]
  readonly removed: readonly unknown[]

  constructor({ added, updated, removed }: Omit<ChangedNames, typeof Symbol.iterator>) {
    this.added = [...added]
    this.updated = [...updated]
    this.removed = [...removed]
  }

  [Symbol.iterator](): Iterator<unknown> {
    return [...this.added, ...this.updated, ...this.removed].values()
  }
}

registerWireValue<PortableKey>({
  name: 'ReplicatedKey',
  Class: PortableKey,
  write: ({ name, type }) => [name, type.typeName],
  read: (data, system) => {
    const [name, typeName] = data as readonly unknown[]
    return new PortableKey(String(name), findCrdtType(String(typeName), system) ?? UNKNOWN_TYPE)
  },
})

registerWireValue<PortableNames>({
  name: 'ChangedNames',
  Class: PortableNames,
  write: ({ added, updated, removed }) => ({ added, updated, removed }),
  read: (data) => new PortableNames(data as ChangedNames),
})
