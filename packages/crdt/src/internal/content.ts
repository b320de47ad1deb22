/** Makes replicated values comparable by test runners, which see only own enumerable properties. */
import { elementKey } from './element-key.ts'

interface Comparable {
  toJSON(): unknown
  /** Present on maps and `VersionVector`. */
  entries?(): Iterable<readonly [string, unknown]>
  /** A method of sets, and a list in the registers that can hold several values. */
  readonly values?: (() => Iterable<unknown>) | readonly unknown[]
}

/**
 * Gives `value` the property `content`, which is computed on each read. Its state must not be enumerable, or else
 * runners would also compare replica ids and change numbers.
 */
export function compareByContent(value: object): void {
  Object.defineProperty(value, 'content', CONTENT)
}

/** All values share one getter, so that it takes no memory in each. */
const CONTENT: PropertyDescriptor = { enumerable: true, configurable: true, get: readContent }

function readContent(this: Comparable): unknown {
  try {
    return contentOf.call(this)
  } catch {
    // A Proxy, such as Vue's, cannot read private fields. A new symbol keeps it from being equal to another value.
    return Symbol('unreadable')
  }
}

function contentOf(this: Comparable): unknown {
  if (this.entries !== undefined) return Object.fromEntries(this.entries())
  // `toJSON` would not distinguish a register that is unset from one that holds null.
  if (this.values === undefined) return 'value' in this ? this.value : this.toJSON()
  if (typeof this.values !== 'function') return this.values
  // Each replica of a set has its own order of insertion.
  const byKey = new Map(Array.from(this.values(), (element) => [elementKey(element), element]))
  return [...byKey.keys()].sort().map((key) => byKey.get(key))
}
