import type { ActorSystem } from '@troupe/actor'
import { type Crdt, crdtTypes, ORMap } from '@troupe/crdt'
import { LayoutReader, LayoutWriter } from '@troupe/crdt/wire'
import { Undelivered } from '@troupe/actor/spi'
import { findCrdtType } from './custom-crdts.ts'

/** A class of the framework whose instances travel inside messages of users. */
export interface WireValue<T extends object> {
  /** Unique among them; part of what nodes must agree on. */
  readonly name: string
  /** Their class: subclasses are others. */
  readonly Class: abstract new (...args: never[]) => T
  /**
   * What to send for it: plain data, which may hold refs and other such values. Bytes given to `attach` reach
   * `read` too, if they fit in the message; release 0.1.0 ignores them.
   */
  write(value: T, attach: (bytes: Uint8Array) => void): unknown
  /** The value again; throws when `data` is not what `write` gives. `system`: who receives it. */
  read(data: unknown, system: ActorSystem, attached?: Uint8Array): T
}

/** Has instances of a class travel in messages. A name that is taken is replaced. */
export function registerWireValue<T extends object>(value: WireValue<T>): void {
  VALUES.set(value.name, value as unknown as WireValue<object>)
}

/** Whether `value` is of a class that travels. */
export function isWireValue(value: object): boolean {
  return wireValueOf(value) !== undefined
}

export function wireValueOf(value: object): WireValue<object> | undefined {
  // Replicated values say themselves what they are, also those of another copy of @troupe/crdt.
  const { typeName, writeState } = value as Partial<Crdt>
  if (typeof writeState === 'function' && typeof typeName === 'string') {
    return VALUES.get(typeName) ?? VALUES.get('ORMap')
  }
  for (const kind of VALUES.values()) if (value instanceof kind.Class) return kind
  return undefined
}

export function wireValueNamed(name: string): WireValue<object> | undefined {
  return VALUES.get(name)
}

const VALUES = new Map<string, WireValue<object>>()
const REPLICA_ID_BYTES = 12

for (const type of crdtTypes) {
  registerWireValue<Crdt>({
    name: type.typeName,
    Class: type as unknown as WireValue<Crdt>['Class'],
    write: stateOf,
    read: (state, system, layout) => copyOf(type.typeName, state, system, layout),
  })
}

// Maps of replicated values are of one class, and of a type for each type of values. Custom types travel this way too.
registerWireValue<Crdt>({
  name: 'ORMap',
  Class: ORMap as unknown as WireValue<Crdt>['Class'],
  write: (map, attach) => [map.typeName, stateOf(map, attach)],
  read: (data, system, layout) => {
    if (!Array.isArray(data) || typeof data[0] !== 'string') throw new TypeError('malformed map')
    return copyOf(data[0], data[1], system, layout)
  },
})

// Nodes of a release that does not know it drop it, and the asker waits until its time is up.
registerWireValue<Undelivered>({
  name: 'Undelivered',
  Class: Undelivered,
  write: ({ path, reason, failure }) =>
    failure === undefined ? [path, reason] : [path, reason, failure.message.slice(0, 2_000)],
  read: (data) => {
    const [path, reason, message] = Array.isArray(data) ? (data as readonly unknown[]) : []
    if (typeof path !== 'string' || typeof reason !== 'string') {
      throw new TypeError('malformed ask failure notice')
    }
    return new Undelivered(
      path,
      reason,
      typeof message === 'string' ? { code: reason, message } : undefined,
    )
  },
})

function stateOf(value: Crdt, attach: (layout: Uint8Array) => void): Uint8Array {
  const writer = new LayoutWriter()
  value.writeState(writer)
  const layout = writer.layout()
  if (layout.length > 0) attach(layout)
  return writer.finish()
}

/**
 * What arrives is a copy to be read and merged. Whoever writes to it all the same gets a slot of its own
 * and takes nothing from anybody; stamps it cannot give, for it has no clock.
 */
function copyOf(typeName: string, state: unknown, system: ActorSystem, layout?: Uint8Array): Crdt {
  const type = findCrdtType(typeName, system)
  if (type === undefined)
    throw new TypeError(
      `unknown CRDT type ${typeName.slice(0, 100)}; list it in the replicator's setting types`,
    )
  if (!(state instanceof Uint8Array)) throw new TypeError('malformed state')
  const id = Buffer.from(system.platform.random.bytes(REPLICA_ID_BYTES)).toString('hex')
  const copy = type.create({ id, stamp: noStamp, observe: () => true })
  copy.merge(new LayoutReader(state, layout))
  return copy
}

function noStamp(): never {
  throw new TypeError(
    'a CRDT received in a message is a copy without a clock; merge it into a local replica and update that',
  )
}
