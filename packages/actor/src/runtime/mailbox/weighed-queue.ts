import type { ActorSystem } from '../../api/actor-system.ts'
import { BoundedQueue } from './bounded-queue.ts'
import { messageOf } from '../../refs/runtime-entry.ts'
import { estimateBytes, WaitingBytes } from './waiting-bytes.ts'

/** The mailbox of a stored actor. Beyond a few messages, it also counts against the system's `WaitingBytes`. */
export class WeighedQueue<
  Owner extends { readonly system: ActorSystem },
> extends BoundedQueue<Owner> {
  /** This queue's share of `WaitingBytes`. */
  #bytes = 0

  protected override hasRoom(entry: unknown): boolean {
    if (!super.hasRoom(entry)) return false
    if (this.size < UNWEIGHED) return true
    const bytes = estimateBytes(messageOf(entry))
    if (this.isBounded && !this.#waiting.admits(bytes)) return false
    this.#add(bytes)
    return true
  }

  override pushFront(entry: unknown): void {
    if (this.size >= UNWEIGHED) this.#add(estimateBytes(messageOf(entry)))
    super.pushFront(entry)
  }

  override take(): unknown {
    // An entry's own estimate is not kept, so each gives back an equal share.
    if (this.#bytes > 0) this.#add(-Math.ceil(this.#bytes / this.size))
    return super.take()
  }

  #add(bytes: number): void {
    this.#bytes += bytes
    this.#waiting.bytes += bytes
  }

  get #waiting(): WaitingBytes {
    return this.owner.system.extension(WaitingBytes.extension)
  }
}

/** An actor with fewer waiting messages pays for no estimate, and is never refused for those of others. */
const UNWEIGHED = 32
