import type { ActorSystem, Extension } from '@troupe/actor'
import { type Figure, MetricSources } from '@troupe/actor/spi'
import type { Outbox } from './outbox.ts'

/** The reliable delivery metrics of one actor system and entity type. */
export class DeliveryTally {
  /** The outboxes of the running producer controllers. */
  readonly outboxes: Set<Pick<Outbox<never>, 'size' | 'waiting'>> = new Set()
  readonly refused: Map<string, number> = new Map()
  confirmed = 0
  reminders = 0

  /** Returns the tally for `typeName`, creating it on first use. */
  static of(system: ActorSystem, typeName: string): DeliveryTally {
    const tallies = system.extension(extension)
    const known = tallies.get(typeName)
    if (known !== undefined) return known
    const tally = new DeliveryTally()
    tallies.set(typeName, tally)
    MetricSources.get(system).add({
      counts: () => tally,
      figures: FIGURES,
      labels: { type: typeName },
    })
    return tally
  }

  refuse(reason: string): void {
    this.refused.set(reason, (this.refused.get(reason) ?? 0) + 1)
  }

  sum(of: 'size' | 'waiting'): number {
    let sum = 0
    for (const outbox of this.outboxes) sum += outbox[of]
    return sum
  }
}

const FIGURES: readonly Figure<DeliveryTally>[] = [
  [
    'sharding_deliveries_unconfirmed',
    'Messages sent reliably from this node that their entities have not confirmed.',
    (tally) => tally.sum('size'),
  ],
  [
    'sharding_deliveries_waiting',
    'Unconfirmed messages that are buffered until their entity confirms earlier ones.',
    (tally) => tally.sum('waiting'),
  ],
  [
    'sharding_deliveries_confirmed_total',
    'Messages sent reliably from this node that their entities have confirmed.',
    ({ confirmed }) => confirmed,
  ],
  [
    'sharding_deliveries_refused_total',
    'Messages rejected by reliable delivery, by reason.',
    ({ refused }) => refused,
    'reason',
    ['DeliveryBufferFull', 'InvalidEntityId', 'NotEncodable'],
  ],
  [
    'sharding_delivery_reminders_total',
    'Reminders sent to entities that did not confirm a message in time.',
    ({ reminders }) => reminders,
  ],
]

const extension: Extension<Map<string, DeliveryTally>> = {
  name: 'sharding-delivery',
  create: () => new Map(),
}
