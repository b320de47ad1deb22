import type { Random } from '@troupe/actor'
import { MemoryDisk } from '../memory-disk.ts'

/** What is wrong with a disk: `Full` takes no more bytes, `Failing` fails now and then, `Slow` takes longer. */
export type DiskTrouble =
  | { readonly type: 'Full' }
  /** `chance`: how likely one request fails, 0 to 1. */
  | { readonly type: 'Failing'; readonly chance: number }
  /** `times`: how many times as long each request takes. */
  | { readonly type: 'Slow'; readonly times: number }

/** What a disk needs of its world. */
export interface DiskHost {
  /** Draws what goes wrong. */
  readonly random: Random
  /** Lets `happen` happen `delayMs` of virtual time later. */
  after(delayMs: number, happen: () => void): void
}

/**
 * The disk of one machine. What was not acknowledged at a crash is lost, the request under way perhaps
 * only in part. It may be full (additions fail with ENOSPC, removals work), fail now and then (EIO,
 * nothing is changed), or be slow. Troubles add up, each until it is taken back.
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

  /** Something is wrong from now on; returns how to take it back. */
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

  /** A request that fails takes as long as one that reads what is not there. */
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

  /** As Node.js has it: an error with the code of the operating system. */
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
