import type { DaySpend, LeaseReply, LeaseSettled } from '../../shared/budget-protocol.ts'
import type { CampaignRecord } from '../../shared/campaign-record.ts'

/** What an auctioneer asks a campaign to bid on. */
export interface BidRequest {
  readonly site: string
  readonly categories: readonly string[]
  /** The lowest floor that may apply; each slot's own is checked by the auction. */
  readonly floorMicros: number
  /** Sizes of slots, `300x250`: only creatives that fit one are of use. */
  readonly sizes: readonly string[]
}

/** Says which campaign an answer is from: one address of a node hears all of them. */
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
