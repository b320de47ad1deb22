import { hasFields } from './defaults.ts'

/** The step of a path that stands for each item of an array or `Set`, and each value of a `Map` or dictionary. */
export const EACH = '*'

/**
 * The fields of one value that are stored under another name than the code uses, at any depth. Pure.
 *
 * The names are exchanged, and not replaced, so that no value is lost: if `streak` is stored as `streak2`, the code
 * sees an older stored `streak` as `streak2`.
 */
export class Renames {
  /** The stored name of each renamed field of this object. */
  readonly declared: Map<string, string> = new Map()
  /** The renames below each field, by its name in the code, or below `EACH`. */
  readonly inner: Map<string, Renames> = new Map()
  #exchanges: Readonly<Record<'toStored' | 'toCode', ReadonlyMap<string, string>>> | undefined

  /** Returns the renames below a field, or below `EACH`. */
  at(name: string): Renames {
    return this.inner.get(name) ?? this.inner.get(EACH) ?? NO_RENAMES
  }

  storedName(name: string): string {
    return this.#names.toStored.get(name) ?? name
  }

  codeName(stored: string): string {
    return this.#names.toCode.get(stored) ?? stored
  }

  get isEmpty(): boolean {
    return this.declared.size === 0 && this.inner.size === 0
  }

  /** Returns `value` with its stored names. Copies only what leads to a renamed field. */
  toStored(value: unknown): unknown {
    return this.isEmpty ? value : this.#renamed(value, true)
  }

  /** Undoes `toStored`. */
  toCode(value: unknown): unknown {
    return this.isEmpty ? value : this.#renamed(value, false)
  }

  /** Calls `use` for each renamed field of each object in `value`, which has the code's names. */
  visit(
    value: unknown,
    use: (object: object, name: string, stored: string, owner: Renames) => void,
  ): void {
    if (this.isEmpty) return
    if (!hasFields(value)) return void withItems(value, (item) => this.at(EACH).visit(item, use))
    for (const [name, item] of Object.entries(value)) this.at(name).visit(item, use)
    // A stored name may be the name of another field in the code.
    for (const [name, stored] of this.declared)
      if (!this.declared.has(stored)) use(value, name, stored, this)
  }

  #renamed(value: unknown, isToStored: boolean): unknown {
    if (!hasFields(value)) {
      const each = this.inner.get(EACH)
      return each ? withItems(value, (item) => each.#renamed(item, isToStored)) : value
    }
    const names = isToStored ? this.#names.toStored : this.#names.toCode
    const copy: Record<string, unknown> = {}
    for (const key of Object.keys(value)) {
      const name = names.get(key) ?? key
      const inner = this.at(isToStored ? key : name)
      const item = inner === NO_RENAMES ? value[key] : inner.#renamed(value[key], isToStored)
      if (name === '__proto__') Object.defineProperty(copy, name, { ...FIELD, value: item })
      else copy[name] = item
    }
    return copy
  }

  /** Completes `declared` to a permutation: the last stored name of each chain leads back to its first name. */
  get #names(): Readonly<Record<'toStored' | 'toCode', ReadonlyMap<string, string>>> {
    if (this.#exchanges !== undefined) return this.#exchanges
    const toStored = new Map(this.declared)
    const targets = new Set(this.declared.values())
    for (const first of this.declared.keys()) {
      if (targets.has(first)) continue
      let last = first
      while (this.declared.has(last)) last = this.declared.get(last) as string
      toStored.set(last, first)
    }
    const toCode = new Map(toStored.entries().map(([name, stored]) => [stored, name]))
    return (this.#exchanges = { toStored, toCode })
  }
}

export const NO_RENAMES: Renames = new Renames()

/** Returns a copy of an array, `Set` or `Map` with each item or value changed, and any other value as it is. */
function withItems(value: unknown, change: (item: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => change(item))
  // `instanceof` fails for values of another realm (Jest).
  const kind = Object.prototype.toString.call(value)
  if (kind === '[object Set]')
    return new Set(Array.from(value as Set<unknown>, (item) => change(item)))
  if (kind !== '[object Map]') return value
  return new Map(Array.from(value as Map<unknown, unknown>, ([key, item]) => [key, change(item)]))
}

const FIELD = { enumerable: true, writable: true, configurable: true }
