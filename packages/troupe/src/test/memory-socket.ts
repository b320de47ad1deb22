import { Duplex } from 'node:stream'

/** One end of an in-memory connection. It needs no I/O, so HTTP over it runs on virtual time. */
export class MemorySocket extends Duplex {
  readonly remoteAddress = '127.0.0.1'
  readonly remoteFamily = 'IPv4'
  readonly localAddress = '127.0.0.1'
  #peer: MemorySocket = this
  /** The callback that completes the peer's pending write. */
  #resume: (() => void) | undefined

  static pair(): readonly [MemorySocket, MemorySocket] {
    const [a, b] = [0, 1].map(() => new MemorySocket()) as [MemorySocket, MemorySocket]
    a.#peer = b
    b.#peer = a
    return [a, b]
  }

  override _read(): void {
    const resume = this.#resume
    this.#resume = undefined
    resume?.()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    const peer = this.#peer
    // Deliver on the next tick, so that the peer's listeners never run inside the write.
    process.nextTick(() => {
      if (peer.destroyed || peer.readableEnded || chunk.length === 0) return done()
      peer.#resume = done
      if (peer.push(chunk)) peer._read()
    })
  }

  override _final(done: () => void): void {
    this.#peer.push(null)
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    process.nextTick(() => {
      this._read()
      if (!this.writableFinished) this.#peer.push(null)
    })
    done(error)
  }

  // Stubs of the methods that frameworks call on `request.socket`.
  setTimeout(): this {
    return this
  }

  setNoDelay(): this {
    return this
  }

  setKeepAlive(): this {
    return this
  }

  address(): { address: string; family: string; port: number } {
    return { address: this.localAddress, family: 'IPv4', port: 80 }
  }
}
