import { setTimeout as sleep } from 'node:timers/promises'

/** One local node's connection to the store, with injected faults. While it is cut, requests get no reply. */
export class CuttableStore {
  /** Aborted when the current cut ends. */
  #cut: AbortController | undefined

  cut(isCut: boolean): void {
    if (isCut) return void (this.#cut ??= new AbortController())
    this.#cut?.abort()
    this.#cut = undefined
  }

  /** Wraps a store and its parts, whose methods all return promises. Closing is never cut. */
  readonly withFaults = <T extends object>(store: T): T =>
    new Proxy({} as T, {
      get: (_, name) => {
        const member: unknown = Reflect.get(store, name)
        if (typeof member === 'object' && member !== null) return this.withFaults(member)
        if (typeof member !== 'function') return member
        return (...args: unknown[]): unknown => {
          const call = (): unknown => Reflect.apply(member, store, args)
          return this.#cut === undefined || name === 'close'
            ? call()
            : this.#whenHealed().then(call)
        }
      },
    })

  async #whenHealed(): Promise<void> {
    const signal = AbortSignal.any(this.#cut ? [this.#cut.signal] : [])
    const isHealed = await sleep(TIMEOUT_MS, false, { signal }).catch(() => true)
    if (!isHealed)
      throw new Error('no reply from the store: troupe node cut-store has cut this node off')
  }
}

/** The timeout of a request, as for PostgreSQL. */
const TIMEOUT_MS = 10_000
