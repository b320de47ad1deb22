import { decode, encode, revived, STATE_BYTES_MAX } from '../values.ts'
import { type Holder, Holding, type Memory } from './memory.ts'
import { SplitJson } from './split-json.ts'

/**
 * Decodes and encodes one entity's state. Caches a large state as a `SplitJson` until the node needs the memory. Pure.
 *
 * The cache slows down calls that move most of the state, such as a queue's `shift`, and calls on a large dictionary.
 * After many such calls, caching is suspended for a while.
 */
export class StateCache implements Holder {
  readonly #memory: Memory
  #holding: Holding | undefined
  #split: SplitJson | undefined
  /** Counts recent calls that the cache slowed. A negative value counts the calls left until caching resumes. */
  #score = 0

  constructor(memory: Memory) {
    this.#memory = memory
  }

  decode(text: string): unknown {
    const split = this.#find(text)
    return split === undefined ? decode(text) : revived(split.copy(), text)
  }

  /** Encodes `state`. `base` is the encoded state that it replaces. */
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

/**
 * The estimated bytes of a `SplitJson` per character of text. The real figure is typically 4, but 30 for a list of
 * empty containers.
 */
const SPLIT_FACTOR = 8
const LENGTH_MIN = 16_384
/**
 * The number of slow calls tolerated before caching is suspended. A few are normal, because each call splits a new
 * `SplitJson` only about one level deeper.
 */
const COSTLY_CALLS_MAX = 8
const PAUSE_CALLS = 256
