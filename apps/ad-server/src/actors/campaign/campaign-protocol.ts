import type { DaySpend, LeaseReply, LeaseSettled } from '../../shared/budget-protocol.ts'
import type { CampaignRecord } from '../../shared/campaign-record.ts'

export interface BidRequest {
  readonly site: string
  readonly categories: readonly string[]
  /**
   * The lowest price per 1,000 impressions that the campaign may bid. The auction checks each slot's own floor price
   * later.
   */
  readonly floorMicros: number
  /** Slot sizes, such as `300x250`. Only matching creatives are returned. */
  readonly sizes: readonly string[]
}

/** A lease reply. It names its campaign, because one actor per node receives all campaigns' replies. */
export interface LeaseAnswer {
  readonly type: 'LeaseAnswer'
  readonly campaignId: string
  readonly answer: LeaseReply | LeaseSettled
}

export interface CampaignBidResponse {
  readonly type: 'CampaignBidResponse'
  readonly campaignId: string
  readonly advertiserId: string
  readonly epoch: number
  readonly bids: readonly { readonly category: string; readonly cpmMicros: number }[]
  readonly creatives: readonly BidCreative[]
}

export interface BidCreative {
  readonly creativeId: string
  readonly assetUrl: string
  readonly mime: string
  readonly width: number
  readonly height: number
  readonly landingUrl: string
}

export interface SpendInfo {
  readonly type: 'SpendInfo'
  readonly status: CampaignRecord['status']
  readonly epoch: number
  readonly day: number
  readonly budgetMicros: number
  readonly spentMicros: number
  readonly formerMicros?: CampaignRecord['formerMicros']
  readonly outstandingMicros: number
  readonly history: readonly DaySpend[]
}
