/** Orders whose index and tag depend on a helper, and readers of the audit's metrics. */
import type { ActorSystem } from '@troupe/actor'
import { MetricSources } from '@troupe/actor/spi'
import { type Client, defineApp, entity } from 'troupe'

export interface Order {
  cents: number
}

export type Orders = Client<ReturnType<typeof ordersAbove>['entities']>

/** The text of the functions is the same for each `limit`. They pass each amount to `onCall`. */
export function orderAbove(limit: number, onCall?: (cents: number) => void) {
  const isLarge = ({ cents }: Order) => (onCall?.(cents), cents > limit)
  return entity('order', {
    state: { cents: 0 },
    indexes: { large: (state) => (isLarge(state) ? [state.cents] : undefined) },
    tags: (state) => (isLarge(state) ? ['large'] : []),
    methods: { place: (self, cents: number) => void (self.state.cents = cents) },
  })
}

export function ordersAbove(limit: number, onCall?: (cents: number) => void) {
  return defineApp({ name: 'shop', entities: { order: orderAbove(limit, onCall) } })
}

/** Gives the order `i` the amount `i + 1`. */
export async function placeOrders({ order }: Orders, count: number): Promise<void> {
  for (let from = 0; from < count; from += 200) {
    const length = Math.min(200, count - from)
    await Promise.all(Array.from({ length }, (_, i) => order(`o${from + i}`).place(from + i + 1)))
  }
}

/** The sorted ids that `find` yields, and those that `list` yields. */
export async function largeOrders({ order }: Orders): Promise<string[][]> {
  const found = await Array.fromAsync(order.find('large'), ({ id }) => id)
  return [found.sort(), (await Array.fromAsync(order.list({ tag: 'large' }))).sort()]
}

export async function countLarge(client: Orders): Promise<number[]> {
  return (await largeOrders(client)).map(({ length }) => length)
}

type Name = 'pending' | `${'checked' | 'renewed' | 'skipped' | 'failures'}_total`

/** Sums a metric of the audit over the running nodes. */
export function audited(
  nodes: readonly { readonly system: ActorSystem; readonly isRunning?: boolean }[],
  name: Name,
): number {
  let sum = 0
  for (const { system } of nodes.filter(({ isRunning }) => isRunning !== false))
    MetricSources.get(system).subscribe(({ counts, figures }) => {
      for (const [each, , read] of figures)
        if (each === `app_audit_${name}`) sum += read(counts()) as number
    })()
  return sum
}
