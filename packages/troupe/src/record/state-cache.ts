import { decode, encode, revived, STATE_BYTES_MAX } from '../values.ts'
import { SplitJson } from './split-json.ts'

/**
 * Decodes and encodes the states of a node's entities. It keeps a `SplitJson` of the large ones that were used most
 * recently, up to a total length. A split takes about four times its length in bytes, and about 30 times if it
 * consists of empty containers. Pure.
 *
 * A split slows down calls that move most of the state, such as a queue's `shift`, and calls on a large dictionary.
 * An entity with many such calls goes without one for a while.
 */
export class StateCache {
  readonly #lengthMax: number
  /** By entity, least recently used first. */
  readonly #splits = new Map<object, SplitJson>()
  /** By entity: its recent costly calls, or, if negative, the calls that it has yet to make without a split. */
  readonly #scores = new WeakMap<object, number>()
  #length = 0

  constructor(lengthMax: number) {
    this.#lengthMax = lengthMax
  }

  /** The total length of the cached states. */
  get length(): number {
    return this.#length
  }

  decode(entity: object, text: string): unknown {
    const split = this.#find(entity, text)
    return split === undefined ? decode(text) : revived(split.copy(), text)
  }

  /** `base` is the encoded state that `state` replaces. */
  encode(entity: object, state: unknown, base: string): string {
    const before = this.#find(entity, base)
    let next: SplitJson | undefined
    const stringify = before && ((json: unknown): string => (next = before.next(json)).text)
    const text = encode(state, 'state', STATE_BYTES_MAX, stringify)
    if (base.length >= LENGTH_MIN) this.forget(entity)
    if (text.length < LENGTH_MIN) return text
    const split = next ?? new SplitJson(text)
    const score = nextScore(this.#scores.get(entity) ?? 0, split.isCostly)
    this.#scores.set(entity, score)
    if (score >= 0) this.#keep(entity, split)
    return text
  }

  forget(entity: object): void {
    this.#length -= this.#splits.get(entity)?.text.length ?? 0
    this.#splits.delete(entity)
  }

  #find(entity: object, text: string): SplitJson | undefined {
    const split = text.length < LENGTH_MIN ? undefined : this.#splits.get(entity)
    return split?.text === text ? split : undefined
  }

  #keep(entity: object, split: SplitJson): void {
    this.forget(entity)
    this.#splits.set(entity, split)
    this.#length += split.text.length
    for (const oldest of this.#splits.keys()) {
      if (this.#length <= this.#lengthMax) return
      this.forget(oldest)
    }
  }
}

function nextScore(score: number, isCostly: boolean): number {
  if (score < 0) return score + 1
  if (!isCostly) return Math.max(0, score - 1 / 4)
  return score < COSTLY_CALLS_MAX ? score + 1 : -PAUSE_CALLS
}

const LENGTH_MIN = 16_384
/** A new split needs about one costly call for each level of nesting that it divides. */
const COSTLY_CALLS_MAX = 8
const PAUSE_CALLS = 256
