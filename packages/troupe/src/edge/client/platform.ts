import type { SocketPlatform } from '../../sockets/platform.ts'

export type EdgePlatform = SocketPlatform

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
