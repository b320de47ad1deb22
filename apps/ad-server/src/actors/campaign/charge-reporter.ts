import { type ActorContext, refOf } from 'troupe'
import { reportEntity } from '../../report/report-entity.ts'
import type { Batch } from '../../shared/ledger.ts'
import type { Campaign } from './campaign.ts'

/** The outcome of sending a batch of charges. `number` identifies the batch, or is undefined on failure. */
export interface Reported {
  readonly type: 'Reported'
  readonly number: number | undefined
}

type Context = Pick<ActorContext<Reported>, 'system' | 'pipeToSelf'>

/** Sends a campaign's charges to its report entity, one batch at a time, until each batch is confirmed. */
export class ChargeReporter {
  readonly #context: Context
  /** The last batch that the campaign has persisted. Only a persisted batch may be sent. */
  #storedBatch: Batch | undefined
  #isSending = false

  constructor(context: Context) {
    this.#context = context
  }

  onStored(campaign: Campaign, batch: Batch | undefined): void {
    this.#storedBatch = batch
    this.send(campaign)
  }

  /** Sends the stored batch, unless it is confirmed or already in flight. */
  send(campaign: Campaign): void {
    const { batch } = campaign.ledger
    if (batch === undefined || batch !== this.#storedBatch || this.#isSending) return
    this.#isSending = true
    const [campaignId, source] = campaign.source
    this.#context.pipeToSelf(
      refOf(this.#context, reportEntity, campaignId).add(source, batch),
      () => ({ type: 'Reported', number: batch.number }),
      () => ({ type: 'Reported', number: undefined }),
    )
  }

  /** Returns whether the batch was confirmed and further charges wait for a write. */
  onReported({ ledger }: Campaign, { number }: Reported): boolean {
    this.#isSending = false
    if (number === undefined) return false
    ledger.confirmed(number)
    return !ledger.isEmpty
  }
}
