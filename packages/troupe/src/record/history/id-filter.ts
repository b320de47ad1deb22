/** A Bloom filter of ids that grows in layers. It has false positives, but no false negatives. Pure. */
export class IdFilter {
  size = 0
  bytes = 0
  readonly #layers: Int32Array[] = []

  add(id: string): void {
    // At `LAYERS_MAX` the last layer overfills, which only adds false positives.
    if (BYTES_PER_ID * this.size++ >= this.bytes && this.#layers.length < LAYERS_MAX) {
      const added = new Int32Array(FIRST_WORDS << this.#layers.length)
      this.#layers.push(added)
      this.bytes += added.byteLength
    }
    const layer = this.#layers.at(-1) as Int32Array
    const [start, step] = hashesOf(id)
    for (let i = 0; i < PROBES; i++) {
      const bit = (start + i * step) & (32 * layer.length - 1)
      layer[bit >> 5] = (layer[bit >> 5] as number) | (1 << bit)
    }
  }

  mayHave(id: string): boolean {
    const [start, step] = hashesOf(id)
    return this.#layers.some((layer) => {
      for (let i = 0; i < PROBES; i++) {
        const bit = (start + i * step) & (32 * layer.length - 1)
        if (((layer[bit >> 5] as number) & (1 << bit)) === 0) return false
      }
      return true
    })
  }
}

/** The two hashes are independent. The second is odd, so its multiples reach every bit of a layer. */
function hashesOf(id: string): [start: number, step: number] {
  let [a, b] = [1, 2]
  for (let i = 0; i < id.length; i++) {
    a = Math.imul(a ^ id.charCodeAt(i), 0x85eb_ca6b)
    b = Math.imul(b ^ id.charCodeAt(i), 0xc2b2_ae35)
    a ^= a >>> 15
    b ^= b >>> 13
  }
  return [a, b | 1]
}

const BYTES_PER_ID = 3
const PROBES = 8
const FIRST_WORDS = 512
/** All layers together take 8 MiB and hold 2.8 million ids. */
const LAYERS_MAX = 12
