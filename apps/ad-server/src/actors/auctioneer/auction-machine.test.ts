import { expect, it } from 'vitest'
import { type AuctionEvent, AuctionMachine } from './auction-machine.ts'

const EVENTS: Record<string, AuctionEvent<string>> = {
  due: { type: 'AuctionDue', isUrgent: false },
  urgent: { type: 'AuctionDue', isUrgent: true },
  price: { type: 'PriceChanged', campaignId: 'tea' },
  turn: { type: 'TurnStarted' },
  missing: { type: 'SiteMissing' },
  bids: { type: 'BidsCollected', bids: 'bids' },
  few: { type: 'PageWritten', repriced: 19 },
  many: { type: 'PageWritten', repriced: 20 },
  timer: { type: 'WaitEnded' },
}

it.each<[pages: number, events: string, stateAndSteps: string, gapMs?: number]>([
  [1, 'timer turn price', 'Idle, UpdateCpm tea'],
  [1, 'due urgent', 'Queued, JoinQueue true'],
  [1, 'due turn due timer turn', 'Collecting'],
  [0, 'due turn bids', 'Idle, EndTurn'],
  [0, 'price price due turn missing', 'Idle, EndTurn, UpdateCpm tea, RemoveDisallowed'],
  [1, 'due turn bids few', 'Idle, EndTurn'],
  [1, 'due turn urgent due bids few', 'Queued, EndTurn, JoinQueue true'],
  [2, 'due turn bids many timer', 'Writing, WritePage 1 bids'],
  [51, 'due turn bids few turn', 'Writing, WritePage 1 bids'],
  [51, 'due turn bids few due turn', 'Collecting, CollectBids'],
  [1, 'due turn bids many turn many', 'Writing, Wait 10'],
  [1, 'due turn bids many turn many timer', 'Pausing, Wait 500', 50],
  [1, 'due turn bids many turn many timer', 'Pausing, Wait 2000', 9_000],
  [1, 'due turn bids many turn many timer timer', 'Idle, EndTurn'],
  [1, 'due turn bids many '.repeat(21).trim(), 'Queued, EndTurn, JoinQueue false'],
  [1, 'due turn bids many '.repeat(22).trim(), 'Idle, EndTurn'],
])(
  'AuctionMachine follows an event sequence (pages to auction: %i; events: %s; final state and last actions: %s)',
  (pages, events, expected, gapMs = 10) => {
    const machine = new AuctionMachine<string>()
    const steps = events
      .split(' ')
      .map((name, i) => machine.handle(EVENTS[name]!, pages, i * gapMs))
    const last = steps.at(-1)!.map((step) => Object.values(step).join(' '))

    expect([machine.state, ...last].join(', ')).toBe(expected)
  },
)
