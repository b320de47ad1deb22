import type { Crdt, CrdtType } from './crdt.ts'

/** The types of the keys that this process has created, by name. Undefined if several share the name. */
export const keyTypes: Map<string, CrdtType<Crdt> | undefined> = new Map()

export function registerKeyType(type: CrdtType<Crdt>): void {
  const { typeName } = type
  if (keyTypes.get(typeName) !== type)
    keyTypes.set(typeName, keyTypes.has(typeName) ? undefined : type)
}
