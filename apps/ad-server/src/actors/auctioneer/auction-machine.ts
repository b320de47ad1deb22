type State<Bids> =
  | { readonly type: 'Idle' | 'Collecting'; readonly pass?: never }
  | { readonly type: 'Queued'; readonly pass: Pass<Bids> | undefined }
  | { readonly type: 'Writing'; readonly pass: Pass<Bids>; repricedAt?: number }
  | { readonly type: 'Pausing'; readonly pass: Pass<Bids> }

/** One pass over a site's pages to write an auction's results. A pass may be suspended to let other sites run. */
type Pass<Bids> = { kind: 'First' | 'FirstWithDeferred' | 'Second'; bids: Bids; pagesLeft: number }

export type AuctionEvent<Bids> =
  | { readonly type: 'AuctionDue'; readonly isUrgent: boolean }
  | { readonly type: 'PriceChanged'; readonly campaignId: string }
  | { readonly type: 'TurnStarted' | 'SiteMissing' | 'WaitEnded' }
  | { readonly type: 'BidsCollected'; readonly bids: Bids }
  | { readonly type: 'PageWritten'; readonly repriced: number }

export type AuctionStep<Bids> =
  | { readonly type: 'JoinQueue'; readonly isUrgent: boolean }
  | { readonly type: 'CollectBids' | 'EndTurn' | 'RemoveDisallowed' }
  | { readonly type: 'WritePage'; readonly page: number; readonly bids: Bids }
  | { readonly type: 'Wait'; readonly delayMs: number }
  | { readonly type: 'UpdateCpm'; readonly campaignIds: readonly string[] }

/**
 * The state machine for one site's auctions. It writes results one page at a time, so that the node can serve ads
 * between pages.
 *
 * Hourly bid changes can reprice every entry of the ad index. Writing all entries at full speed would delay heartbeats
 * and budget lease requests, so the pages are written in two passes. If a page has many price changes, the first pass
 * usually skips those changes. The second pass writes them, and pauses after each such page.
 */
export class AuctionMachine<Bids> {
  #state: State<Bids> = { type: 'Idle' }
  /**
   * Set while an auction is waiting to start. Several `AuctionDue` events cause only one auction. It starts at the next
   * `TurnStarted`, even if the previous auction's results are only partly written.
   */
  #due: { readonly isUrgent: boolean } | undefined
  /** The next page to write, round-robin, so that frequent auctions cannot starve the last pages. */
  #nextPage = 0
  #deferredPages = 0
  /**
   * The ids of campaigns whose price changes wait for the site's auctions to finish. Undefined until the first price
   * change, which is written at once. Reset when the auctions finish.
   */
  #waitingPrices: Set<string> | undefined

  get state(): State<Bids>['type'] {
    return this.#state.type
  }

  /**
   * Returns whether to postpone a page's price changes to the second pass. `repriced` is the number of changes.
   * Frequent catalog edits can restart the auction so often that no second pass runs. So at most `PAUSE_FACTOR` pages
   * are postponed in a row.
   */
  defers(repriced: number): boolean {
    const isFirst = this.#state.pass?.kind !== 'Second'
    return isFirst && repriced >= VIEWS_MIN && this.#deferredPages < PAUSE_FACTOR
  }

  /**
   * Returns the steps to run for an event. Tolerates stale events that were sent before a shard handoff. `pages` is the
   * site's page count, if the site is known.
   */
  handle(event: AuctionEvent<Bids>, pages: number | undefined, now: number): AuctionStep<Bids>[] {
    const state = this.#state
    switch (event.type) {
      case 'AuctionDue':
        if (!this.#due?.isUrgent) this.#due = event
        if (state.type === 'Idle') this.#state = { type: 'Queued', pass: undefined }
        return this.state === 'Queued' ? [{ type: 'JoinQueue', isUrgent: event.isUrgent }] : []
      case 'PriceChanged':
        if (this.#waitingPrices?.add(event.campaignId)) return []
        this.#waitingPrices = new Set()
        return [{ type: 'UpdateCpm', campaignIds: [event.campaignId] }]
      case 'TurnStarted':
        if (state.type !== 'Queued') return []
        if (state.pass && !this.#due) return this.#write(state.pass, pages)
        this.#due = undefined
        this.#state = { type: 'Collecting' }
        return [{ type: 'CollectBids' }]
      case 'SiteMissing':
        return this.#endTurn()
      case 'BidsCollected':
        return this.#write({ kind: 'First', bids: event.bids, pagesLeft: pages ?? 0 }, pages)
      case 'PageWritten': {
        if (state.type !== 'Writing') return []
        const { pass } = state
        pass.pagesLeft = Math.max(0, pass.pagesLeft - 1)
        if (this.defers(event.repriced)) {
          this.#deferredPages++
          pass.kind = 'FirstWithDeferred'
        } else if (event.repriced >= VIEWS_MIN) {
          this.#deferredPages = 0
          if (pass.kind === 'Second') state.repricedAt = now
        }
        const isLast = pass.pagesLeft % TURN_PAGES === 0 && state.repricedAt === undefined
        return isLast ? this.#endTurn(pass, pages) : [{ type: 'Wait', delayMs: PAGE_GAP_MS }]
      }
      case 'WaitEnded':
        // After one pause, give up this site's turn in the `AuctionQueue`, so that waiting sites can run.
        if (state.type === 'Pausing') return this.#endTurn(state.pass, pages)
        if (state.type !== 'Writing') return []
        if (state.repricedAt === undefined) return this.#write(state.pass, pages)
        this.#state = { type: 'Pausing', pass: state.pass }
        return [{ type: 'Wait', delayMs: pauseMs(now - state.repricedAt) }]
    }
  }

  #write(pass: Pass<Bids>, pages: number | undefined): AuctionStep<Bids>[] {
    if (pages === undefined) return this.#endTurn()
    const page = this.#nextPage++ % pages
    this.#state = { type: 'Writing', pass }
    return pages === 0 ? this.#endTurn() : [{ type: 'WritePage', page, bids: pass.bids }]
  }

  #endTurn(last?: Pass<Bids>, pages = 0): AuctionStep<Bids>[] {
    let pass = last?.pagesLeft === 0 ? undefined : last
    if (last?.kind === 'FirstWithDeferred') pass ??= { ...last, kind: 'Second', pagesLeft: pages }
    this.#state = this.#due || pass ? { type: 'Queued', pass } : { type: 'Idle' }
    if (this.state === 'Queued')
      return [{ type: 'EndTurn' }, { type: 'JoinQueue', isUrgent: this.#due?.isUrgent ?? false }]
    // The auction may not have written all of `#waitingPrices`, because it skips campaigns that did not reply and ad
    // slots that got no bid. So write these prices now.
    const campaignIds = [...(this.#waitingPrices ?? [])]
    this.#waitingPrices = undefined
    if (campaignIds.length === 0) return [{ type: 'EndTurn' }]
    return [{ type: 'EndTurn' }, { type: 'UpdateCpm', campaignIds }, { type: 'RemoveDisallowed' }]
  }
}

const PAGE_GAP_MS = 10
const TURN_PAGES = 50
const VIEWS_MIN = 20
const PAUSE_FACTOR = 10
/** Returns a pause that grows with the last page's write time, so that a busy node pauses longer. */
const pauseMs = (tookMs: number): number => Math.min(PAUSE_FACTOR * tookMs, 2_000)
