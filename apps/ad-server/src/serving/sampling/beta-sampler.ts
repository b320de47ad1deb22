import type { Random } from './random.ts'

/**
 * Samples Beta distributions exactly.
 *
 * A Beta sample is X / (X + Y) for two Gamma samples X and Y. Gamma samples come from normal samples by rejection
 * (Marsaglia and Tsang 2000, "A simple method for generating gamma variables"). Normal samples use the ziggurat method
 * (Marsaglia and Tsang 2000). It covers the bell curve with 128 horizontal layers of equal area, and rarely needs to
 * evaluate the curve. A normal sample's layer, sign and position within the layer come from different bits of one
 * random number.
 */
export class BetaSampler {
  readonly #random: Random
  /**
   * The x coordinate of each layer's right edge, from the bottom up, followed by 0. The bottom layer is widened to
   * include the area of the curve's tail.
   */
  readonly #ends = new Float64Array(LAYERS + 1)
  readonly #heights = new Float64Array(LAYERS + 1)
  readonly #pair = new Float64Array(2)

  constructor(random: Random) {
    this.#random = random
    this.#ends[0] = LAYER_AREA / bell(TAIL_START)
    this.#ends[1] = TAIL_START
    for (let i = 2; i < LAYERS; i++) {
      const below = this.#ends[i - 1] ?? 0
      this.#ends[i] = Math.sqrt(-2 * Math.log(LAYER_AREA / below + bell(below)))
    }
    for (let i = 0; i <= LAYERS; i++) this.#heights[i] = bell(this.#ends[i] ?? 0)
  }

  /** Samples Beta(a, b). Both parameters must be at least 1. */
  beta(a: number, b: number): number {
    const pair = this.#pair
    pair[0] = a
    pair[1] = b
    this.#drawGammas()
    return pair[0] / (pair[0] + pair[1])
  }

  /**
   * Replaces each shape parameter in `#pair` with a Gamma sample. Returning the samples would make V8 box them on the
   * heap.
   */
  #drawGammas(): void {
    for (let i = 0; i < 2; i++) {
      const d = (this.#pair[i] as number) - 1 / 3
      const c = 1 / Math.sqrt(9 * d)
      for (;;) {
        const x = this.normal()
        const root = 1 + c * x
        if (root <= 0) continue
        const v = root * root * root
        const u = 1 - this.#random.next()
        this.#pair[i] = d * v
        // The cheap squeeze test usually avoids the logarithms below.
        if (u < 1 - 0.0331 * x * x * x * x) break
        if (Math.log(u) < 0.5 * x * x + d * (1 - v + Math.log(v))) break
      }
    }
  }

  normal(): number {
    const ends = this.#ends
    for (;;) {
      const bits = (this.#random.next() * 2 ** 32) >>> 0
      const layer = bits & (LAYERS - 1)
      const x = (bits >>> 8) * 2 ** -24 * (ends[layer] ?? 0)
      if (x < (ends[layer + 1] ?? 0)) return bits & SIGN ? -x : x
      const edge = layer === 0 ? this.#tail() : this.#underCurve(layer, x) ? x : -1
      if (edge >= 0) return bits & SIGN ? -edge : edge
    }
  }

  #underCurve(layer: number, x: number): boolean {
    const low = this.#heights[layer] ?? 0
    const high = this.#heights[layer + 1] ?? 0
    return low + this.#random.next() * (high - low) < bell(x)
  }

  #tail(): number {
    for (;;) {
      const beyond = -Math.log(1 - this.#random.next()) / TAIL_START
      const y = -Math.log(1 - this.#random.next())
      if (2 * y >= beyond * beyond) return TAIL_START + beyond
    }
  }
}

function bell(x: number): number {
  return Math.exp(-0.5 * x * x)
}

/** The number of ziggurat layers. `TAIL_START` and `LAYER_AREA` depend on it. */
const LAYERS = 128
/** Where the base layer's rectangle ends and the tail begins. */
const TAIL_START = 3.442619855899
/** The area of each ziggurat layer. The base layer's area includes the tail. */
const LAYER_AREA = 9.91256303526217e-3
const SIGN = 128
