import type { LocalRef } from '../../refs/internal-ref.ts'

/**
 * The refs that are not actors, but that other nodes can reach under `/temp/NAME`. An ask's name is `q` and a number.
 * Asks are kept by that number, because hashing the name of each would cost a tenth of a remote ask.
 */
export class PublishedRefs<Ask extends LocalRef> {
  readonly #named = new Map<string, LocalRef>()
  readonly #asks = new Map<number, Ask>()
  #askCount = 0

  /** The pending asks that have been published, oldest first. */
  get asks(): Iterable<Ask> {
    return this.#asks.values()
  }

  add(name: string, ref: LocalRef): void {
    this.#named.set(name, ref)
  }

  delete(name: string): void {
    this.#named.delete(name)
  }

  /** Returns the ask's number, which is above 0 and never used again. */
  addAsk(ask: Ask): number {
    this.#asks.set(++this.#askCount, ask)
    return this.#askCount
  }

  deleteAsk(number: number): void {
    this.#asks.delete(number)
  }

  /** Returns the ref at `path`, which starts with `TEMP_PATH`. */
  find(path: string): LocalRef | undefined {
    if (path.charCodeAt(TEMP_PATH.length) !== LETTER_Q)
      return this.#named.get(path.slice(TEMP_PATH.length))
    let number = 0
    for (let at = TEMP_PATH.length + 1; at < path.length; at++) {
      const digit = path.charCodeAt(at) - DIGIT_0
      if (digit < 0 || digit > 9) return undefined
      number = 10 * number + digit
    }
    return this.#asks.get(number)
  }
}

export const TEMP_PATH = '/temp/'
const LETTER_Q = 0x71
const DIGIT_0 = 0x30
