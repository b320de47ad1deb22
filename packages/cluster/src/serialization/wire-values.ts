import type { ActorSystem } from '@troupe/actor'
import { type Crdt, ORMap } from '@troupe/crdt'
import { crdtTypes, LayoutReader, LayoutWriter } from '@troupe/crdt/spi'
import { Undelivered } from '@troupe/actor/spi'
import { findCrdtType } from './custom-crdts.ts'

/** Describes how instances of a framework class are encoded inside user messages. */
export interface WireValue<T extends object> {
  /** The unique name on the wire, which must match on all nodes. */
  readonly name: string
  /** The class, matched with `instanceof`. */
  readonly Class: abstract new (...args: never[]) => T
  /**
   * Converts a value to plain data, which may contain refs and other wire values. Bytes given to `attach` reach `read`
   * too, if they fit in the message.
   */
  write(value: T, attach: (bytes: Uint8Array) => void): unknown
  /** Rebuilds the value on the receiving `system`. Throws for data that `write` could not have produced. */
  read(data: unknown, system: ActorSystem, attached?: Uint8Array): T
}

/** Lets a class's instances be sent in messages. Replaces any registration with the same name. */
export function registerWireValue<T extends object>(value: WireValue<T>): void {
  VALUES.set(value.name, value as unknown as WireValue<object>)
}

/** Whether `value` is a CRDT or an instance of a registered class. */
export function isWireValue(value: object): boolean {
  return wireValueOf(value) !== undefined
}

export function wireValueOf(value: object): WireValue<object> | undefined {
  // Identify CRDTs by `typeName`, which also works for another copy of @troupe/crdt.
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
    write: encodeCrdt,
    read: (state, system, layout) => decodeCrdtCopy(type.typeName, state, system, layout),
  })
}

// All ORMaps share one class, but their type name depends on the value type, so it is sent along. Custom CRDTs use this
// encoding too.
registerWireValue<Crdt>({
  name: 'ORMap',
  Class: ORMap as unknown as WireValue<Crdt>['Class'],
  write: (map, attach) => [map.typeName, encodeCrdt(map, attach)],
  read: (data, system, layout) => {
    if (!Array.isArray(data) || typeof data[0] !== 'string') throw new TypeError('malformed map')
    return decodeCrdtCopy(data[0], data[1], system, layout)
  },
})

// A release without this value drops it, so the ask times out instead.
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

function encodeCrdt(value: Crdt, attach: (layout: Uint8Array) => void): Uint8Array {
  const writer = new LayoutWriter()
  value.writeState(writer)
  const layout = writer.layout()
  if (layout.length > 0) attach(layout)
  return writer.finish()
}

/**
 * Decodes a CRDT as a copy for reading and merging. It gets a fresh replica id, so that writes to it cannot collide
 * with a real replica's. It has no clock, so timestamped writes throw.
 */
function decodeCrdtCopy(
  typeName: string,
  state: unknown,
  system: ActorSystem,
  layout?: Uint8Array,
): Crdt {
  const type = findCrdtType(typeName, system)
  if (type === undefined)
    throw new TypeError(
      `unknown CRDT type ${typeName.slice(0, 100)}; list it in the replicator's setting types`,
    )
  if (!(state instanceof Uint8Array)) throw new TypeError('malformed state')
  const id = Buffer.from(system.platform.random.bytes(REPLICA_ID_BYTES)).toString('hex')
  const copy = type.create({ id, stamp: throwNoClock, observe: () => true })
  copy.merge(new LayoutReader(state, layout))
  return copy
}

function throwNoClock(): never {
  throw new TypeError(
    'a CRDT received in a message is a copy without a clock; merge it into a local replica and update that',
  )
}
