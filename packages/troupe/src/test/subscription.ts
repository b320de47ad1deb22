import type { LiveEvent, SubscribeRequest, Subscription } from '../client/live-client.ts'
import type { Backend, Machine } from './backend.ts'

/**
 * The subscriptions of one test. A pending read advances virtual time by at most a minute, because its event may never
 * come. Reads end cleanly when the test stops.
 */
export class TestSubscriptions {
  readonly #backend: Backend
  readonly #waits = new Map<AbortController, Promise<unknown>>()
  #isStopped = false

  constructor(backend: Backend) {
    this.#backend = backend
  }

  open(choose: () => Promise<Machine>, request: SubscribeRequest): Subscription {
    let open: Open | undefined
    let isClosed = false
    const isOver = (): boolean => isClosed || this.#isStopped
    const read = async (): Promise<LiveEvent | undefined> => {
      if (open === undefined) {
        const machine = await choose()
        const { node } = machine
        if (isOver() || node === undefined) return LOST
        open = { machine, node, subscription: node.subscribe(request) }
      }
      return open.machine.node === open.node ? await this.#next(open) : LOST
    }
    return {
      async next() {
        try {
          const event = isOver() ? undefined : await read()
          return isOver() ? undefined : event
        } catch (error) {
          if (isOver()) return undefined
          if (open === undefined || open.machine.node === open.node) throw error
          return LOST
        }
      },
      close() {
        isClosed = true
        open?.subscription.close()
      },
    }
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    for (const waiting of this.#waits.keys()) waiting.abort()
    await Promise.allSettled(this.#waits.values())
  }

  async #next({ machine, node, subscription }: Open): Promise<LiveEvent | undefined> {
    const event = machine.whileRunning(subscription.next())
    const waiting = new AbortController()
    const run = this.#backend.run(Promise.race([event, node.timers.sleep(60_000, waiting.signal)]))
    this.#waits.set(waiting, run)
    try {
      await run
    } finally {
      waiting.abort()
      this.#waits.delete(waiting)
    }
    return this.#isStopped ? undefined : await event
  }
}

interface Open {
  readonly machine: Machine
  readonly node: NonNullable<Machine['node']>
  readonly subscription: Subscription
}

const LOST = { type: 'Lost' } as const
