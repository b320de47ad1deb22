import { compareText, isAddress } from '../node-address.ts'

/**
 * A pure state machine that turns lookup results into seeds once they are stable. Nodes that start together get the
 * same seeds in the same order, so they agree on the first seed.
 */
export class ContactPoints {
  readonly #requiredContactPoints: number
  readonly #stableMs: number
  #addressList = ''
  #unchangedSince: number | undefined

  constructor(rules: { readonly requiredContactPoints: number; readonly stableMs: number }) {
    this.#requiredContactPoints = rules.requiredContactPoints
    this.#stableMs = rules.stableMs
  }

  /** The valid addresses from the last lookup. */
  get addresses(): readonly string[] {
    return this.#addressList === '' ? [] : this.#addressList.split(' ')
  }

  /** Records a lookup's result. Returns the seeds once enough addresses are stable. */
  onLookupResult(addresses: readonly string[], now: number): readonly string[] | undefined {
    const seeds = [...new Set(addresses)].filter(isAddress).sort(compareText)
    const known = seeds.join(' ')
    if (known !== this.#addressList || this.#unchangedSince === undefined) {
      this.#addressList = known
      this.#unchangedSince = now
    }
    const isEnough = seeds.length >= this.#requiredContactPoints
    return isEnough && now - this.#unchangedSince >= this.#stableMs ? seeds : undefined
  }
}
