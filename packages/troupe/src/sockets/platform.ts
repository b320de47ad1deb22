export interface SocketPlatform {
  after(delayMs: number, callback: () => void): () => void
  /** Reads the monotonic clock, in milliseconds. */
  elapsed(): number
  /** Returns a number in [0, 1). */
  random(): number
  /** Returns an unguessable string. */
  secret(): string
  connect(url: string, events: SocketEvents): ClientSocket
  /** Calls `listener` when the device goes online or offline. Returns an unsubscribe function. */
  watchNetwork?(listener: () => void): () => void
}

export type Frame = Uint8Array | string

export interface SocketEvents {
  open(): void
  frame(frame: Frame): void
  close(code: number, reason: string): void
}

export interface ClientSocket {
  send(frame: Frame): void
  close(): void
}

export const Close = {
  goingAway: 1001,
  malformed: 1002,
  /** The connection failed or broke. Nodes never send this code. */
  abnormal: 1006,
  overLimit: 1008,
  tooLarge: 1009,
  internal: 1011,
  unavailable: 1013,
  unauthorized: 4401,
  forbidden: 4403,
  notFound: 4404,
} as const
