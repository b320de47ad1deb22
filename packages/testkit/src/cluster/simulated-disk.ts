import type { Random } from '@troupe/actor'
import { MemoryDisk } from '../memory-disk.ts'

/** A disk fault: `Full` rejects writes, `Failing` fails randomly, and `Slow` adds latency. */
export type DiskTrouble =
  | { readonly type: 'Full' }
  /** Each request fails with probability `chance`, 0 to 1. */
  | { readonly type: 'Failing'; readonly chance: number }
  /** Each request's latency is multiplied by `times`. */
  | { readonly type: 'Slow'; readonly times: number }

/** The simulation services that a disk needs. @internal */
export interface DiskHost {
  /** The random source for latencies and failures. */
  readonly random: Random
  /** Calls `happen` after `delayMs` of virtual time. */
  after(delayMs: number, happen: () => void): void
}

/**
 * One machine's disk. A crash loses unacknowledged writes, and may tear the current one. The disk can be full (writes
 * fail with ENOSPC, removals work), fail randomly (EIO, nothing changes), or be slow. Faults combine, and each lasts
 * until undone.
 */
export class SimulatedDisk extends MemoryDisk {
  readonly #draws: Random
  readonly #troubles: Set<DiskTrouble>
  #failed = 0

  constructor(host: DiskHost, name: string) {
    const draws = host.random.fork(`disk ${name}`)
    const troubles = new Set<DiskTrouble>()
    super(
      () =>
        new Promise((resolve) => {
          const exactMs = DISK_MS_MIN - Math.log(1 - draws.next()) * DISK_MS_MEAN_EXTRA
          host.after(exactMs * slowness(troubles), resolve)
        }),
    )
    this.#troubles = troubles
    this.#draws = host.random.fork(`failures of disk ${name}`)
  }

  /** How many requests have failed so far. */
  get failed(): number {
    return this.#failed
  }

  /** Injects a fault. Returns a function that undoes it. */
  trouble(trouble: DiskTrouble): () => void {
    const own = { ...trouble }
    this.#troubles.add(own)
    return () => void this.#troubles.delete(own)
  }

  override read(file: string): Promise<Uint8Array | undefined> {
    return this.#refused('read', false) ?? super.read(file)
  }

  override replace(file: string, content: Uint8Array): Promise<void> {
    return this.#refused('write', true) ?? super.replace(file, content)
  }

  override append(file: string, content: Uint8Array): Promise<void> {
    return this.#refused('write', true) ?? super.append(file, content)
  }

  override remove(file: string): Promise<void> {
    return this.#refused('unlink', false) ?? super.remove(file)
  }

  /** Returns a rejecting promise if an active fault fails this request. */
  #refused(call: string, needsSpace: boolean): Promise<never> | undefined {
    for (const trouble of this.#troubles) {
      if (trouble.type === 'Full' && needsSpace) {
        return this.#failure('ENOSPC', `no space left on device, ${call}`)
      }
      if (trouble.type === 'Failing' && this.#draws.next() < trouble.chance) {
        return this.#failure('EIO', `i/o error, ${call}`)
      }
    }
    return undefined
  }

  /** Rejects with a Node.js-style system error, after the latency of a read. */
  #failure(code: string, text: string): Promise<never> {
    this.#failed++
    const error = Object.assign(new Error(`${code}: ${text}`), { code })
    return super.read('').then(() => {
      throw error
    })
  }
}

function slowness(troubles: ReadonlySet<DiskTrouble>): number {
  let times = 1
  for (const trouble of troubles) if (trouble.type === 'Slow') times *= trouble.times
  return times
}

const DISK_MS_MIN = 0.1
const DISK_MS_MEAN_EXTRA = 0.4
