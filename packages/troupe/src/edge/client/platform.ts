/** Time, randomness and network of an edge replica. */
export interface EdgePlatform {
  /** Returns the function that cancels the timer. */
  after(delayMs: number, callback: () => void): () => void
  /** A number in [0, 1). */
  random(): number
  /** An unguessable string. */
  secret(): string
  connect(url: string, events: SocketEvents): EdgeSocket
  /** Calls `listener` when the device gains or loses its network. Returns the function that ends this. */
  watchNetwork?(listener: () => void): () => void
}

export interface SocketEvents {
  open(): void
  frame(bytes: Uint8Array): void
  close(code: number, reason: string): void
}

export interface EdgeSocket {
  send(frame: Uint8Array): void
  close(): void
}

/** Rejects with `late()` unless `promise` settles in time. */
export function within<T>(
  platform: EdgePlatform,
  timeoutMs: number,
  promise: Promise<T>,
  late: () => Error,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = platform.after(timeoutMs, () => reject(late()))
    void promise.then(resolve, reject).finally(cancel)
  })
}
