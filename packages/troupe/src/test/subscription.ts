import type { LiveEvent, SubscribeRequest, Subscription } from '../entity/live/live-client.ts'
import type { Backend, Machine } from './harness.ts'

/**
 * A subscription through the node that `choose` returns. A reader that waits runs virtual time, but only for a minute,
 * because its loop may wait for the whole test. It ends without an error when the test stops the cluster.
 */
export function testSubscription(
  backend: Pick<Backend, 'run'> & { readonly isStopped: () => boolean },
  choose: () => Promise<Machine>,
  request: SubscribeRequest,
): Subscription {
  let open: { machine: Machine; node: Machine['node']; subscription: Subscription } | undefined
  let isClosed = false
  const isOver = (): boolean => isClosed || backend.isStopped()
  async function next(): Promise<LiveEvent | undefined> {
    if (open === undefined) {
      const machine = await choose()
      const { node } = machine
      if (isOver() || node === undefined) return LOST
      open = { machine, node, subscription: node.subscribe(request) }
    }
    const { machine, node, subscription } = open
    if (node === undefined || machine.node !== node) return LOST
    const event = machine.whileRunning(subscription.next())
    const waiting = new AbortController()
    await backend.run(Promise.race([event, node.timers.sleep(60_000, waiting.signal)]))
    waiting.abort()
    return await event
  }
  return {
    async next() {
      try {
        const event = isOver() ? undefined : await next()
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

const LOST = { type: 'Lost' } as const
