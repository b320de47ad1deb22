import type { ActorRef } from 'troupe/actor'
import type {
  DaySpend,
  LeaseReply,
  LeaseReport,
  LeaseRequest,
  LeaseSettled,
} from './budget-protocol.ts'
import type { CampaignRecord } from './campaign-record.ts'

/** What a campaign's entity understands. Everything here travels between nodes. */
export type CampaignCommand =
  /** A serving node asks for a block of spending rights. */
  | {
      readonly type: 'RequestLease'
      readonly request: LeaseRequest
      readonly replyTo: ActorRef<LeaseAnswer>
    }
  | {
      readonly type: 'ReportLease'
      readonly report: LeaseReport
      readonly replyTo: ActorRef<LeaseAnswer>
    }
  | {
      readonly type: 'CampaignBidRequest'
      readonly site: string
      readonly categories: readonly string[]
      /** The lowest floor that may apply; each slot's own is checked by the auction. */
      readonly floorMicros: number
      /** Sizes of slots, `300x250`: only creatives that fit one are of use. */
      readonly sizes: readonly string[]
      readonly replyTo: ActorRef<CampaignBidResponse>
    }
  | { readonly type: 'GetSpendInfo'; readonly replyTo: ActorRef<SpendInfo> }
  /** Counts a click once, whichever nodes receive it. */
  | {
      readonly type: 'RecordClick'
      readonly requestId: string
      readonly creativeId: string
      /** Absent for an ad that a node on release 0.2.0 served. */
      readonly siteId?: string | undefined
      readonly replyTo: ActorRef<'Recorded'>
    }
  /** Starts the entity if it is not running, and has it look at its configuration. */
  | { readonly type: 'Wake' }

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
  readonly outstandingMicros: number
  readonly history: readonly DaySpend[]
}
