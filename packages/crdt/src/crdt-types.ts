import { BoundedCounter } from './bounded-counter.ts'
import type { Crdt, CrdtType } from './crdt.ts'
import type { Dotted } from './dotted.ts'
import { DisableWinsFlag, EnableWinsFlag } from './flag.ts'
import { GCounter } from './g-counter.ts'
import { GSet } from './g-set.ts'
import { printAsData } from './internal/inspect.ts'
import { IVar } from './i-var.ts'
import { LWWMap } from './lww-map.ts'
import { LWWRegister } from './lww-register.ts'
import { MaxRegister } from './max-register.ts'
import { MVRegister } from './mv-register.ts'
import { ORMap } from './or-map.ts'
import { ORMultiMap } from './or-multi-map.ts'
import { ORSet } from './or-set.ts'
import { PNCounter } from './pn-counter.ts'
import { PNCounterMap } from './pn-counter-map.ts'
import { ResettableCounter } from './resettable-counter.ts'

const DOTTED: readonly CrdtType<Dotted>[] = [
  DisableWinsFlag,
  EnableWinsFlag,
  MVRegister,
  ORMultiMap,
  ORSet,
  PNCounterMap,
  ResettableCounter,
]

printAsData(BoundedCounter, GCounter, GSet, IVar, LWWMap, LWWRegister, MaxRegister, PNCounter)
printAsData(DisableWinsFlag, EnableWinsFlag, MVRegister, ORMap, ORMultiMap, ORSet, PNCounterMap)
printAsData(ResettableCounter)

/** All built-in CRDT types, except those created by `ORMap.of`. */
export const crdtTypes: readonly CrdtType<Crdt>[] = [
  ...DOTTED,
  BoundedCounter,
  GCounter,
  GSet,
  IVar,
  LWWMap,
  LWWRegister,
  MaxRegister,
  PNCounter,
]

/** Finds a built-in type by name, to decode values that arrive before local code uses them. @internal */
export function crdtTypeNamed(typeName: string): CrdtType<Crdt> | undefined {
  return crdtTypes.find((type) => type.typeName === typeName) ?? dottedTypeNamed(typeName)
}

function dottedTypeNamed(typeName: string): CrdtType<Dotted> | undefined {
  const [, inner] = /^ORMap<(.+)>$/.exec(typeName) ?? []
  if (inner === undefined) return DOTTED.find((type) => type.typeName === typeName)
  const type = dottedTypeNamed(inner)
  return type === undefined ? undefined : ORMap.of(type)
}
