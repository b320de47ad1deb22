import { decode, encode, revived, STATE_BYTES_MAX } from '../values.ts'
import { type Holder, Holding, type Memory } from './memory.ts'
import { SplitJson } from './split-json.ts'

/**
 * Decodes and encodes the state of one entity. It keeps a `SplitJson` of a large state until its node needs the
 * memory. Pure.
 *
 * A split slows down calls that move most of the state, such as a queue's `shift`, and calls on a large dictionary.
 * An entity with many such calls goes without one for a while.
 */
export class StateCache implements Holder {
  readonly #memory: Memory
  #holding: Holding | undefined
  #split: SplitJson | undefined
  /** The recent costly calls, or, if negative, the calls that the entity has yet to make without a split. */
  #score = 0

  constructor(memory: Memory) {
    this.#memory = memory
  }

  decode(text: string): unknown {
    const split = this.#find(text)
    return split === undefined ? decode(text) : revived(split.copy(), text)
  }

  /** `base` is the encoded state that `state` replaces. */
  encode(state: unknown, base: string): string {
    const before = this.#find(base)
    let next: SplitJson | undefined
    const stringify = before && ((json: unknown): string => (next = before.next(json)).text)
    const text = encode(state, 'state', STATE_BYTES_MAX, stringify)
    this.release()
    if (text.length < LENGTH_MIN) return text
    const split = next ?? new SplitJson(text)
    this.#score = nextScore(this.#score, split.isCostly)
    if (this.#score < 0) return text
    this.#split = split
    this.#memory.use((this.#holding ??= new Holding(this)), 'Cache', SPLIT_FACTOR * text.length)
    return text
  }

  release(): true {
    if (this.#holding !== undefined) this.#memory.free(this.#holding)
    this.#split = undefined
    return true
  }

  #find(text: string): SplitJson | undefined {
    return this.#split?.text === text ? this.#split : undefined
  }
}

function nextScore(score: number, isCostly: boolean): number {
  if (score < 0) return score + 1
  if (!isCostly) return Math.max(0, score - 1 / 4)
  return score < COSTLY_CALLS_MAX ? score + 1 : -PAUSE_CALLS
}

/** A usual split takes four times its length in bytes, and one of empty containers 30 times. */
const SPLIT_FACTOR = 8
const LENGTH_MIN = 16_384
/** A new split needs about one costly call for each level of nesting that it divides. */
const COSTLY_CALLS_MAX = 8
const PAUSE_CALLS = 256
