import type { ActorSystem, Extension } from '@troupe/actor'
import { type Figure, MetricSources } from '@troupe/actor/spi'
import type { Outbox } from './outbox.ts'

/** The reliable delivery metrics of one actor system and entity type. */
export class DeliveryMetrics {
  /** The outboxes of the running producer controllers. */
  readonly outboxes: Set<Pick<Outbox<never>, 'size' | 'bufferedCount'>> = new Set()
  readonly refusedByReason: Map<string, number> = new Map()
  confirmedCount = 0
  reminderCount = 0

  /** Returns the metrics for `typeName`, creating it on first use. */
  static of(system: ActorSystem, typeName: string): DeliveryMetrics {
    const byType = system.extension(extension)
    const known = byType.get(typeName)
    if (known !== undefined) return known
    const metrics = new DeliveryMetrics()
    byType.set(typeName, metrics)
    const labels = { type: typeName }
    MetricSources.get(system).add({ counts: () => metrics, figures: FIGURES, labels })
    return metrics
  }

  countRefusal(reason: string): void {
    this.refusedByReason.set(reason, (this.refusedByReason.get(reason) ?? 0) + 1)
  }

  sumOverOutboxes(of: 'size' | 'bufferedCount'): number {
    let sum = 0
    for (const outbox of this.outboxes) sum += outbox[of]
    return sum
  }
}

const FIGURES: readonly Figure<DeliveryMetrics>[] = [
  [
    'sharding_deliveries_unconfirmed',
    'Messages sent reliably from this node that their entities have not confirmed.',
    (metrics) => metrics.sumOverOutboxes('size'),
  ],
  [
    'sharding_deliveries_waiting',
    'Unconfirmed messages that are buffered until their entity confirms earlier ones.',
    (metrics) => metrics.sumOverOutboxes('bufferedCount'),
  ],
  [
    'sharding_deliveries_confirmed_total',
    'Messages sent reliably from this node that their entities have confirmed.',
    ({ confirmedCount }) => confirmedCount,
  ],
  [
    'sharding_deliveries_refused_total',
    'Messages rejected by reliable delivery, by reason.',
    ({ refusedByReason }) => refusedByReason,
    'reason',
    ['DeliveryBufferFull', 'InvalidEntityId', 'NotEncodable'],
  ],
  [
    'sharding_delivery_reminders_total',
    'Reminders sent to entities that did not confirm a message in time.',
    ({ reminderCount }) => reminderCount,
  ],
]

const extension: Extension<Map<string, DeliveryMetrics>> = {
  name: 'sharding-delivery',
  create: () => new Map(),
}
