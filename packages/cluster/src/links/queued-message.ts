/**
 * The entries of a send queue. A message is already encoded, independently of any link, so its size is known and later
 * mutations by the sender have no effect.
 */
import type { RemoteRef } from '../remote/remote-ref.ts'
import type { MessageContext } from './batch.ts'
import type { ServiceMessage } from './service-message.ts'

/** A watch message, which has no bytes because `WatchOutbox` keeps it until it is acknowledged. */
interface QueuedWatch {
  readonly kind: 'Post'
  readonly post: ServiceMessage
  readonly bytes: undefined
  readonly size: 0
}

export type QueuedMessage = QueuedTell | QueuedPost | QueuedWatch

/**
 * Buffers that the queued messages share. An array of its own would cost each message 200 bytes of heap, and a queue
 * holds hundreds of thousands.
 */
export class Slabs {
  current: Uint8Array = NO_BYTES
  #used = 0

  /** Copies up to `SHARED_BYTES_MAX` bytes into `current`, which may be a new slab afterwards. Returns their offset. */
  append(bytes: Uint8Array): number {
    if (this.#used + bytes.length > this.current.length) {
      this.current = new Uint8Array(SLAB_BYTES)
      this.#used = 0
    }
    this.current.set(bytes, this.#used)
    this.#used += bytes.length
    return this.#used - bytes.length
  }

  release(): void {
    this.current = NO_BYTES
    this.#used = 0
  }
}

abstract class Encoded {
  readonly size: number
  readonly #start: number
  readonly #slab: Uint8Array

  constructor(bytes: Uint8Array, slabs: Slabs) {
    this.size = bytes.length
    const isShared = bytes.length <= SHARED_BYTES_MAX
    this.#start = isShared ? slabs.append(bytes) : 0
    this.#slab = isShared ? slabs.current : new Uint8Array(bytes)
  }

  get bytes(): Uint8Array {
    return this.#slab.subarray(this.#start, this.#start + this.size)
  }
}

export class QueuedTell extends Encoded {
  readonly ref: RemoteRef
  readonly context: MessageContext | undefined

  constructor(
    ref: RemoteRef,
    context: MessageContext | undefined,
    bytes: Uint8Array,
    slabs: Slabs,
  ) {
    super(bytes, slabs)
    this.ref = ref
    this.context = context
  }

  get kind(): 'Tell' {
    return 'Tell'
  }
}

export class QueuedPost extends Encoded {
  /** The header, without the message. */
  readonly post: ServiceMessage

  constructor(post: ServiceMessage, bytes: Uint8Array, slabs: Slabs) {
    super(bytes, slabs)
    this.post = post
  }

  get kind(): 'Post' {
    return 'Post'
  }
}

const NO_BYTES = new Uint8Array()
const SLAB_BYTES = 16 * 1_024
/** A larger message gets its own array, so that at most an eighth of a slab stays unused. */
const SHARED_BYTES_MAX = SLAB_BYTES / 8
