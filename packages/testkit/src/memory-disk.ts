import type { Disk, Random } from '@troupe/actor'

/**
 * An in-memory disk. Like a real one, it keeps acknowledged writes when its system crashes.
 *
 * Requests run sequentially. Each waits for `latency()`, by default a resolved promise, and is acknowledged once
 * applied.
 */
export class MemoryDisk implements Disk {
  readonly #latency: () => Promise<void>
  readonly #files = new Map<string, Uint8Array>()
  #writes: Write[] = []
  #last: Promise<void> = Promise.resolve()
  #crashes = 0

  constructor(latency: () => Promise<void> = () => Promise.resolve()) {
    this.#latency = latency
  }

  read(file: string): Promise<Uint8Array | undefined> {
    return this.#serve(() => this.#files.get(file)?.slice())
  }

  replace(file: string, content: Uint8Array): Promise<void> {
    const bytes = content.slice()
    return this.#write({
      finish: () => void this.#files.set(file, bytes),
      tear: (random) => {
        if (random.next() < 0.5) this.#files.set(file, bytes)
      },
    })
  }

  append(file: string, content: Uint8Array): Promise<void> {
    const bytes = content.slice()
    const add = (part: Uint8Array): void => {
      const before = this.#files.get(file) ?? new Uint8Array()
      const after = new Uint8Array(before.length + part.length)
      after.set(before)
      after.set(part, before.length)
      this.#files.set(file, after)
    }
    return this.#write({
      finish: () => add(bytes),
      tear: (random) => add(bytes.subarray(0, random.below(bytes.length + 1))),
    })
  }

  remove(file: string): Promise<void> {
    return this.#write({
      finish: () => void this.#files.delete(file),
      tear: (random) => {
        if (random.next() < 0.5) this.#files.delete(file)
      },
    })
  }

  /**
   * Simulates a crash: unacknowledged requests are lost, and their promises never settle. With `random`, the current
   * write may still apply, and an append may apply partially.
   */
  crash(random?: Random): void {
    this.#crashes++
    if (random !== undefined) this.#writes[0]?.tear(random)
    this.#writes = []
    this.#last = Promise.resolve()
  }

  /** Deletes all files, simulating disk loss. */
  clear(): void {
    this.#files.clear()
  }

  #write(write: Write): Promise<void> {
    this.#writes.push(write)
    return this.#serve(() => {
      this.#writes.shift()
      write.finish()
    })
  }

  #serve<T>(work: () => T): Promise<T> {
    const crashes = this.#crashes
    return new Promise((resolve) => {
      this.#last = this.#last.then(this.#latency).then(() => {
        if (crashes === this.#crashes) resolve(work())
      })
    })
  }
}

interface Write {
  /** Applies the whole write. */
  readonly finish: () => void
  /** Simulates a crash during the write. */
  readonly tear: (random: Random) => void
}
