import { isDeepStrictEqual, types } from 'node:util'
import { isPlainJsonObject } from '@troupe/actor/spi'
import type { Codec } from './codec.ts'

/**
 * A private copy of an entity's `empty`, so that a change in place reaches no other entity and no later
 * recovery. Class instances may have private fields: they are copied only if `codec` reproduces them.
 */
export function copyOfEmpty<State>(empty: State, codec: Codec<State> | undefined): State {
  if (typeof empty !== 'object' || empty === null) return empty
  const copier = new Copier()
  const copy = copier.copy(empty) as State
  if (!copier.hasInstances || codec === undefined) return copy
  try {
    const decoded = codec.decode(codec.encode(empty))
    return isDeepStrictEqual(decoded, empty) ? decoded : copy
  } catch {
    // `empty` is never stored, so the codec need not support it.
    return copy
  }
}

class Copier {
  readonly #copies = new Map<object, unknown>()
  hasInstances = false

  copy(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    if (this.#copies.has(value)) return this.#copies.get(value)
    const kind = isPlainJsonObject(value)
      ? 'Object'
      : (value.constructor as { name: string } | undefined)?.name
    if (kind === 'Object')
      return this.#fill(
        Object.create(Object.getPrototypeOf(value) as object | null) as object,
        value,
      )
    if (kind === 'Array' && Array.isArray(value)) return this.#fill([], value)
    if (kind === 'Map' && types.isMap(value)) {
      const map = this.#fill(new Map<unknown, unknown>(), value)
      // Keys and members of sets are found by identity.
      for (const [key, each] of value as Map<unknown, unknown>) map.set(key, this.copy(each))
      return map
    }
    if (kind === 'Set' && types.isSet(value))
      return this.#fill(new Set(value as Set<unknown>), value)
    if (kind === 'Date' && types.isDate(value)) return new Date(value)
    if (Buffer.isBuffer(value)) return Buffer.from(value)
    if (types.isTypedArray(value)) return value.slice()
    this.hasInstances = true
    return value
  }

  #fill<T extends object>(copy: T, original: object): T {
    this.#copies.set(original, copy)
    for (const key of Reflect.ownKeys(original)) {
      const property = Object.getOwnPropertyDescriptor(original, key) as PropertyDescriptor
      if ('value' in property) property.value = this.copy(property.value)
      Object.defineProperty(copy, key, property)
    }
    return Object.isExtensible(original) ? copy : Object.preventExtensions(copy)
  }
}
