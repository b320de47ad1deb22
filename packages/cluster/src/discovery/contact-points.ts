import { compareText, isAddress } from '../node-address.ts'

/**
 * A pure state machine that turns lookup results into seeds once they are stable. Nodes that start together get the
 * same seeds in the same order, so they agree on the first seed.
 */
export class ContactPoints {
  readonly #requiredContactPoints: number
  readonly #stableMs: number
  #known = ''
  #since: number | undefined

  constructor(rules: { readonly requiredContactPoints: number; readonly stableMs: number }) {
    this.#requiredContactPoints = rules.requiredContactPoints
    this.#stableMs = rules.stableMs
  }

  /** The valid addresses from the last lookup. */
  get known(): readonly string[] {
    return this.#known === '' ? [] : this.#known.split(' ')
  }

  /** Records a lookup's result. Returns the seeds once enough addresses are stable. */
  found(addresses: readonly string[], now: number): readonly string[] | undefined {
    const seeds = [...new Set(addresses)].filter(isAddress).sort(compareText)
    const known = seeds.join(' ')
    if (known !== this.#known || this.#since === undefined) {
      this.#known = known
      this.#since = now
    }
    const isEnough = seeds.length >= this.#requiredContactPoints
    return isEnough && now - this.#since >= this.#stableMs ? seeds : undefined
  }
}
