import { type ActorContext, type Behavior, Behaviors, SupervisorStrategy } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import type { EntityContext } from 'troupe/sharding'
import { type BudgetOutcome, defaultBudgetSettings } from './budget-protocol.ts'
import type { SpendJournal } from '../../serving/leases/spend-journal.ts'
import type { Catalog } from '../../admin/catalog/catalog.ts'
import { impressionMicros, isMoney } from '../../money.ts'
import { DAY_MS, type ScenarioClock } from '../../scenario-clock.ts'
import type { Batch } from './ledger.ts'
import type { Source } from '../../admin/report/report-entity.ts'
import { Campaign, type CampaignState, freshCampaign } from './campaign.ts'
import type { CampaignDirectory } from './campaign-directory.ts'
import type { CampaignCommand, LeaseAnswer } from './campaign-protocol.ts'
import type { CampaignRecord } from './campaign-record.ts'

export interface CampaignEntityParts {
  readonly catalog: Catalog
  readonly directory: CampaignDirectory
  readonly clock: ScenarioClock
  readonly journal: Pick<SpendJournal, 'spendOf'>
  /** Resolves when the campaign's report has stored the batch. */
  report(campaignId: string, source: Source, batch: Batch): Promise<unknown>
  /** Replicates the record to all nodes. */
  publish(record: CampaignRecord): void
  countClick(creativeId: string): void
  /** Whether the node of that uid may still run: only the rights of others are taken back. */
  isMember(nodeId: string): boolean
}

type Message =
  | CampaignCommand
  | { readonly type: 'Tick' }
  /** Without a number, the attempt has failed. */
  | { readonly type: 'Reported'; readonly number: number | undefined }

/** Null: nobody has ever stored one. */
type Stored = CampaignState | null
type Next = Effect<Stored, Stored>

/**
 * The owner of one campaign: status, takedown fence and money. Id: `advertiser|campaign`.
 *
 * Whatever an answer promises is stored before the answer leaves, so it outlives this node and all
 * others. Two nodes may believe for a while that the campaign is theirs: what the older owner wants to
 * store is refused, and nothing more leaves it.
 */
export function campaignEntity(
  entity: EntityContext,
  parts: CampaignEntityParts,
): Behavior<CampaignCommand> {
  const { id, epoch } = entity
  const campaign = Behaviors.setup<Message>((context) => {
    const owner = new CampaignOwner(entity, parts, context)
    context.timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, TICK_MS)
    return DurableState.behavior<Message, Stored>({
      id: `campaign|${id}`,
      epoch,
      empty: null,
      onCommand: (stored, message) => owner.handle(stored, message),
    })
  })
  // What was decided and not stored is forgotten with the owner that has failed to store it.
  return Behaviors.supervise(campaign).onFailure(SupervisorStrategy.restartWithBackoff(BACKOFF))
}

class CampaignOwner {
  readonly #id: string
  readonly #entity: EntityContext
  readonly #parts: CampaignEntityParts
  readonly #context: ActorContext<Message>
  #campaign: Campaign | undefined
  #revision = 0
  /** The last record that was published. */
  #published: CampaignRecord | undefined
  /** Whether the next tick has something to store and publish, such as what the last owner has left. */
  #isDue = true
  /** Whether there is spending that is not stored: it is published soon, and stored now and then. */
  #hasSettled = false
  #storedAt = 0
  #unlistedMs = 0
  /** The batch of the ledger that is stored, and may be sent. */
  #storedBatch: Batch | undefined
  #isReporting = false
  /** Clicks are counted and confirmed after the next write. */
  #afterWrite: (() => void)[] = []

  constructor(entity: EntityContext, parts: CampaignEntityParts, context: ActorContext<Message>) {
    this.#id = entity.id
    this.#entity = entity
    this.#parts = parts
    this.#context = context
  }

  handle(stored: Stored, message: Message): Next {
    const entry = this.#parts.catalog.campaign(this.#id)
    if (message.type === 'Tick') {
      this.#unlistedMs = entry === undefined ? this.#unlistedMs + TICK_MS : 0
      if (this.#unlistedMs >= LINGER_MS && this.#campaign?.ledger.isEmpty !== false)
        this.#entity.passivate()
    }
    // Without a configuration nothing can be answered yet: who asks will ask again.
    const campaign = (this.#campaign ??= this.#begin(stored))
    if (campaign === undefined) return 'replyTo' in message ? Effect.unhandled : Effect.none
    if (campaign.configure(entry)) this.#isDue = true
    const { budget } = campaign
    switch (message.type) {
      case 'RequestLease': {
        const { request, replyTo } = message
        const { leastMicros, wantMicros, servingNodes } = request
        if (![leastMicros, wantMicros, servingNodes].every(isAmount)) return Effect.unhandled
        const bidMicros = impressionMicros(campaign.cpmMicrosAt(this.#scenarioNow()))
        const most = Math.max(
          leastMicros,
          20 * bidMicros,
          Math.floor(budget.budgetMicros * LEASE_SHARE_MAX),
        )
        const outcome = budget.grantLease(
          request.isReserve ? request : { ...request, wantMicros: Math.min(wantMicros, most) },
          this.#now(),
        )
        return this.#settle(campaign, outcome, (answer) => replyTo.tell(this.#answer(answer)))
      }
      case 'ReportLease': {
        const { report, replyTo } = message
        if (!isMoney(report.spentMicros)) return Effect.unhandled
        const outcome = budget.settleLease(report)
        // The node would mistake a late reply to an interim report for that to its final one.
        return this.#settle(campaign, outcome, (answer) => {
          if (report.isFinal) replyTo.tell(this.#answer(answer))
        })
      }
      case 'CampaignBidRequest':
        return Effect.reply(message.replyTo, campaign.bid(message, this.#scenarioNow()))
      case 'GetSpendInfo':
        return Effect.reply(message.replyTo, campaign.spendInfo())
      case 'RecordClick': {
        const isFirst = campaign.click(
          message.requestId,
          message.creativeId,
          message.siteId ?? '',
          this.#now(),
        )
        this.#isDue = true
        this.#afterWrite.push(() => {
          if (isFirst) this.#parts.countClick(message.creativeId)
          message.replyTo.tell('Recorded')
        })
        return Effect.none
      }
      case 'Reported':
        this.#isReporting = false
        if (message.number === undefined) return Effect.none
        campaign.ledger.confirmed(message.number)
        this.#hasSettled ||= !campaign.ledger.isEmpty
        return Effect.none
      case 'Wake':
      case 'Tick':
        return this.#tick(campaign)
      default:
        message satisfies never
        return Effect.unhandled
    }
  }

  /** Goes on where the last owner has stopped. Undefined as long as this node does not know the campaign. */
  #begin(stored: Stored): Campaign | undefined {
    const { catalog, clock } = this.#parts
    if (!(stored === null ? catalog.campaign(this.#id) : catalog.data)) return undefined
    const { platform } = this.#context.system
    const day = Math.floor(this.#scenarioNow() / DAY_MS)
    const state = stored ?? freshCampaign(this.#id, platform.random.id(), day)
    this.#revision = Math.max(
      state.revision,
      this.#parts.directory.recordOf(this.#id)?.revision ?? 0,
    )
    const recoveryDelayMs = clock.realDurationOf(defaultBudgetSettings.recoveryDelayMs)
    return new Campaign(state, this.#now(), { ...defaultBudgetSettings, recoveryDelayMs })
  }

  /** The clockwork: days roll, rights of dead nodes return, figures are published. */
  #tick(campaign: Campaign): Next {
    const { budget } = campaign
    const scenarioNow = this.#scenarioNow()
    campaign.clicked.expire(this.#now())
    this.#report(campaign)
    if (
      budget.chargeLeases((leaseId, known, nodeId) =>
        this.#parts.journal.spendOf(leaseId, known, !this.#parts.isMember(nodeId)),
      )
    )
      this.#hasSettled = true
    const isNewDay = budget.rollDay(Math.floor(scenarioNow / DAY_MS))
    const recovered = budget.recoverLeases(this.#now(), (nodeId) => this.#parts.isMember(nodeId))
    if (recovered.reply.leases > 0)
      this.#context.log.info(
        { leases: recovered.reply.leases, micros: recovered.reply.recoveredMicros },
        'recovered the budget leases of lost nodes',
      )
    const isStale = isNewDay || recovered.write !== 'None'
    const { maxCpmMicros } = this.#published ?? {}
    const isRepriced = (maxCpmMicros ?? 0) !== campaign.cpmMicrosAt(scenarioNow)
    const isLate = this.#hasSettled && this.#now() - this.#storedAt >= STORE_MS
    if (this.#isDue || isStale || isRepriced || isLate) return this.#store(campaign)
    if (budget.spentMicros !== this.#published?.spentMicros)
      this.#publish(campaign.record(scenarioNow, this.#entity.epoch, ++this.#revision))
    return Effect.none
  }

  /** Sends the answer when it may leave: at once, or when what it promises is stored. */
  #settle<R>(campaign: Campaign, outcome: BudgetOutcome<R>, answer: (reply: R) => void): Next {
    if (outcome.write === 'BeforeReply') return this.#store(campaign, () => answer(outcome.reply))
    if (outcome.write === 'Later') this.#hasSettled = true
    answer(outcome.reply)
    return Effect.none
  }

  #store(campaign: Campaign, answer?: () => void): Next {
    const record = campaign.record(this.#scenarioNow(), this.#entity.epoch, ++this.#revision)
    this.#isDue = false
    this.#hasSettled = false
    this.#storedAt = this.#now()
    const waiting = this.#afterWrite
    this.#afterWrite = []
    const state = campaign.state(record.revision)
    return Effect.persist<Stored, Stored>(state, () => {
      this.#publish(record)
      this.#storedBatch = state.ledger?.batch
      this.#report(campaign)
      answer?.()
      for (const then of waiting) then()
    })
  }

  /** Sends the stored batch of the ledger to the report, until that has confirmed it. */
  #report({ ledger: { batch }, source }: Campaign): void {
    if (batch === undefined || batch !== this.#storedBatch || this.#isReporting) return
    this.#isReporting = true
    this.#context.pipeToSelf(
      this.#parts.report(...source, batch),
      () => ({ type: 'Reported', number: batch.number }),
      () => ({ type: 'Reported', number: undefined }),
    )
  }

  #publish(record: CampaignRecord): void {
    this.#published = record
    this.#parts.publish(record)
  }

  #answer(answer: LeaseAnswer['answer']): LeaseAnswer {
    return { type: 'LeaseAnswer', campaignId: this.#id, answer }
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }

  #scenarioNow(): number {
    return this.#parts.clock.at(this.#context.system.platform.clock.wallMs())
  }
}

function isAmount(amountMicros: number): boolean {
  return Number.isSafeInteger(amountMicros) && amountMicros > 0
}

const TICK_MS = 500
/** A disk is asked for no more than it has to be: while it writes, the node does nothing else. */
const STORE_MS = 5_000
/** How long the entity of a removed campaign stays, to settle its leases. */
const LINGER_MS = 900_000
/** A crash locks a lease until it is recovered, so each is a small share of the budget. */
const LEASE_SHARE_MAX = 0.005
const BACKOFF = { minMs: 200, maxMs: 5_000 }
