/** Describes an app's types as a `Table`. The compiler gives the types, and the loaded app their stored names. */
import type { Checker, Signature, Type, TypeReference } from 'typescript/sync'
import { type App, listingsOf } from '../../api/app.ts'
import { hasFields } from '../../api/defaults.ts'
import { Definition } from '../../api/entity.ts'
import { nameOfMirror } from '../../api/mirror.ts'
import { EACH, NO_RENAMES, type Renames } from '../../api/renames.ts'
import { checkerFor, type Compiler } from './compiler.ts'
import {
  escaped,
  EXCHANGED,
  fieldPath,
  HIDDEN,
  KEYS,
  partPath,
  rootPath,
  SAMPLED,
  type Table,
} from './table.ts'

export function tableOf(ts: Compiler, entry: string, app: App): Table {
  using api = new ts.API({ cwd: process.cwd() })
  const checker = checkerFor(ts, api, entry)
  const module = checker.getSymbolOfSourceFile(entry)
  const exported = module && checker.getMemberInModuleExports(module, 'default')
  const extractor = new Extractor(ts, checker)
  const entities = extractor.at(exported && checker.getTypeOfSymbol(exported), 'entities')
  for (const { key, entry: definition } of listingsOf(app)) {
    const listed = extractor.at(entities, key)
    if (definition instanceof Definition)
      extractor.addEntity(definition, extractor.at(listed, 'type') ?? listed)
  }
  return extractor.table
}

type Field = readonly [name: string, type: Type]

interface Place {
  readonly path: string
  readonly renames: Renames
  readonly sample: unknown
  /** Where each container of this root is described, by its type's id. */
  readonly homes: Map<number, string>
  readonly depth: number
}

class Extractor {
  readonly table = new Map<string, string[]>()
  readonly #ts: Compiler
  readonly #checker: Checker

  constructor(ts: Compiler, checker: Checker) {
    this.#ts = ts
    this.#checker = checker
  }

  /** Returns the type of a property, without `undefined`. */
  at(type: Type | undefined, name: string): Type | undefined {
    return this.#property(type, name)?.getNonNullableType()
  }

  addEntity(
    { name, parts, methods, queries, mirrors }: Definition,
    entity: Type | undefined,
  ): void {
    const shape = this.at(entity, '~shape')
    for (const part of parts) {
      const all = this.#property(shape, part.kind)
      const type = part.kind === 'state' ? all : this.#property(all, part.name)
      const isErased = this.#is(type, 'AnyOrUnknown') && part.kind === 'state'
      this.#addRoot(partPath(name, part), isErased ? undefined : type, part.renames, part.sample)
    }
    const handlers = this.at(this.at(entity, '~types'), '0')
    for (const method of [...methods.keys(), ...queries.keys()]) {
      const signature = this.at(handlers, method)?.getCallSignatures()[0]
      const path = rootPath(name, 'arguments', method)
      this.table.set(path, [signature ? 'Array' : HIDDEN])
      if (signature === undefined) continue
      for (const [step, type] of this.#arguments(signature))
        this.#addRoot(fieldPath(path, step), type)
      const result = this.#checker.getAwaitedType(signature.getReturnType())
      this.#addRoot(rootPath(name, 'results', method), result)
    }
    const list = this.at(shape, 'mirrors')
    for (const [i, mirror] of mirrors.entries()) {
      const entryOf = this.at(this.at(list, `${i}`) ?? list?.getNumberIndexType(), 'entryOf')
      const entry = entryOf?.getCallSignatures()[0]?.getReturnType().getNonNullableType()
      this.#addRoot(rootPath(name, 'mirrors', nameOfMirror(mirror)), entry)
    }
  }

  #addRoot(path: string, type: Type | undefined, renames = NO_RENAMES, sample?: unknown): void {
    if (type === undefined) this.table.set(path, [HIDDEN])
    else this.#add(type, { path, renames, sample, homes: new Map(), depth: 0 })
  }

  #add(type: Type, place: Place): void {
    const { path, renames, sample, homes, depth } = place
    // A generic type can expand without end, and then fills `homes` quickly.
    const isTooDeep = depth > (homes.size < 500 ? 32 : 6)
    const members = isTooDeep ? [this.#checker.getUnknownType()] : this.#members(type)
    const kinds = new Set<string>()
    const containers = members.filter((each) => CONTAINERS.has(this.#kind(each)))
    for (const each of members) if (!containers.includes(each)) kinds.add(this.#kind(each))
    if (kinds.has('true') && kinds.delete('false')) kinds.add('boolean').delete('true')
    // The same type is stored differently where it has renames, and is filled differently where it has a sample.
    const isShared = renames.isEmpty && !hasFields(sample)
    const described = new Map<string, readonly Field[]>()
    for (const each of containers) {
      const kind = this.#kind(each)
      if (isShared && homes.has(each.id)) {
        kinds.add(`${kind}@${homes.get(each.id)}`)
        continue
      }
      const fields = this.#fields(each, kind)
      let label = containers.length === 1 ? '' : `#${this.#tag(fields)}`
      if (label === '#' || described.has(path + label)) label += described.size + 1
      if (isShared) homes.set(each.id, path + label)
      described.set(path + label, fields)
      kinds.add(kind + label)
    }
    this.table.set(path, [...kinds].sort())
    for (const [home, fields] of described)
      for (const [name, field] of fields) {
        const isSampled = hasFields(sample) && Object.hasOwn(sample, name)
        const inner = fieldPath(home, renames.storedName(name))
        this.#add(field, {
          path: inner,
          renames: name === KEYS ? NO_RENAMES : renames.at(name),
          sample: isSampled ? sample[name] : undefined,
          homes,
          depth: depth + 1,
        })
        if (isSampled) this.table.get(inner)?.push(SAMPLED)
        if (renames.storedName(name) !== name && !renames.declared.has(name))
          this.table.get(inner)?.push(EXCHANGED)
      }
  }

  /** Lists the members of a union, without their brands. */
  #members(type: Type): readonly Type[] {
    if (type.isUnionType()) return type.getTypes().flatMap((each) => this.#members(each))
    if (this.#is(type, 'Never')) return []
    if (this.#is(type, 'InstantiableNonPrimitive'))
      return this.#members(
        this.#checker.getBaseConstraintOfType(type) ?? this.#checker.getUnknownType(),
      )
    const parts = type.isIntersectionType() ? type.getTypes() : []
    return [parts.find((each) => this.#kind(each) !== 'object') ?? type]
  }

  #kind(type: Type): string {
    if (type.isStringLiteralType()) return `'${type.value}'`
    if (type.isBigIntLiteralType()) return 'bigint'
    if (type.isLiteralType() && this.#is(type, 'EnumLiteral'))
      return `${type.value}=${type.getSymbol()?.name}`
    if (type.isLiteralType()) return String(type.value)
    const primitive = PRIMITIVES.find(([flag]) => this.#is(type, flag))
    if (primitive !== undefined) return primitive[1]
    if (!this.#is(type, 'StructuredType')) return 'unknown'
    const name = type.getSymbol()?.name.replace(/^Readonly/, '') ?? ''
    // An app may have a type of its own that is called Map or Set.
    if (/^(Map|Set)$/.test(name) && type.getProperty('forEach')) return name
    if (/^(Date|ArrayBuffer|Uint8Array|Buffer)$/.test(name))
      return name.replace(/^Buffer/, 'Uint8Array')
    return this.#checker.isArrayLikeType(type) ? 'Array' : 'object'
  }

  /** Lists the fields of a container, in an order that does not depend on the source. */
  #fields(type: Type, kind: string): Field[] {
    if (kind === 'Map' || kind === 'Set') {
      const items = this.#checker.getTypeArguments(type as TypeReference)
      return (kind === 'Map' ? [KEYS, EACH] : [EACH]).map((step, i) => [step, items[i] as Type])
    }
    const named = type
      .getProperties()
      .filter(({ name }) => (kind === 'Array' ? /^\d+$/.test(name) : !name.startsWith('__@')))
      .map((field): Field => [field.name, this.#checker.getTypeOfSymbol(field)])
      // The compiler gives each object literal of a union the fields of the others, as `undefined`.
      .filter(
        ([, field]) => !this.#is(field, 'Undefined') && field.getCallSignatures().length === 0,
      )
      .sort(([a], [b]) => (a < b ? -1 : 1))
    const keys = type.isMappedType() ? type.getConstraintType() : undefined
    if (
      keys &&
      this.#members(keys).some((key) => key.isNumberLiteralType() && this.#is(key, 'EnumLiteral'))
    )
      named.push([KEYS, keys])
    const isFixed = type.isTupleType() && type.getTarget().elementFlags.length === named.length
    const items = isFixed ? undefined : type.getIndexInfos()[0]?.valueType
    return items ? [...named, [EACH, items]] : named
  }

  /** Returns the value that tells a member of a union from the others, or an empty string. */
  #tag(fields: readonly Field[]): string {
    const type = fields.find(([, field]) => field.isLiteralType())?.[1]
    return type?.isLiteralType() ? escaped(String(type.value)) : ''
  }

  /** Lists the parameters after `self`, by position. */
  #arguments(signature: Signature): Field[] {
    const parameters = signature.getParameters()
    const last = parameters.at(-1)
    const rest =
      signature.hasRestParameter && last ? this.#checker.getTypeOfSymbol(last) : undefined
    const fixed = parameters.length - (rest ? 1 : 0)
    const fields = Array.from({ length: fixed }, (_, i): Field => {
      return [`${i - 1}`, this.#checker.getParameterType(signature, i)]
    })
    for (const [step, type] of rest ? this.#fields(rest, 'Array') : [])
      fields.push([step === EACH ? step : `${fixed - 1 + Number(step)}`, type])
    return fields.filter(([step]) => step !== '-1')
  }

  #property(type: Type | undefined, name: string): Type | undefined {
    return type && this.#checker.getTypeOfPropertyOfType(type, name)
  }

  #is(type: Type | undefined, flag: keyof Compiler['TypeFlags']): boolean {
    return ((type?.flags ?? 0) & this.#ts.TypeFlags[flag]) !== 0
  }
}

const CONTAINERS: ReadonlySet<string> = new Set(['object', 'Array', 'Set', 'Map'])
const PRIMITIVES = [
  ['StringLike', 'string'],
  ['NumberLike', 'number'],
  ['BigIntLike', 'bigint'],
  ['VoidLike', 'undefined'],
  ['Null', 'null'],
] as const
