import type { Mutant } from './mutant.ts'

function billing(name: string, file: string, search: string, replacement: string): Mutant {
  const tests = ['test/simulation/ad-outage.test']
  return {
    name: `billing: ${name}`,
    file: `apps/ad-server/src/${file}.ts`,
    search,
    replacement,
    tests,
    simulation: name.startsWith('a reserve')
      ? 'ads are still served during a five-minute store outage'
      : 'the spend report equals the amounts charged despite store faults and crashes',
  }
}

function tested(
  name: string,
  file: string,
  test: string,
  search: string,
  replacement: string,
): Mutant {
  const source = `apps/ad-server/src/${file}.ts`
  return { name: `billing: ${name}`, file: source, search, replacement, tests: [test] }
}

const ENTITY = ['actors/campaign/campaign-entity', 'test/apps/ad-server-campaign.test'] as const

/** What a campaign pays, and when. */
export const budgetMutants: readonly Mutant[] = [
  billing(
    'a reserve ignores the rate',
    'serving/leases/reserve',
    'this.#ratePerMs(now) * OUTAGE_MS',
    '0',
  ),
  billing(
    'a reserve ends with an ordinary lease',
    'actors/campaign/budget',
    'isReserve ? this.#settings.reserveTtlMs',
    'isReserve ? this.#settings.leaseTtlMs',
  ),
  billing(
    'the report applies a batch twice',
    'report/report-entity',
    'batch.number <= (',
    'batch.number < (',
  ),
  billing(
    'the ledger is not stored',
    'actors/campaign/campaign',
    'new Ledger(state.ledger)',
    'new Ledger(state.ledger && { ...state.ledger, batch: undefined, lines: [] })',
  ),
  billing(
    'booked lines are not stored',
    'actors/campaign/budget',
    'lines: [...lease.booked]',
    'lines: []',
  ),
  billing(
    'the journal has no lines',
    'shared/spend-journal',
    'spend = { spentMicros, lines }',
    'spend = { spentMicros }',
  ),
  tested(
    'the journal writes a group of lines only once',
    'shared/spend-journal',
    'test/apps/ad-server-journal.test',
    'lease.groups[i / GROUP] === impressions',
    'lease.groups[i / GROUP] !== undefined',
  ),
  tested('the last ads of a day are charged to the next', ...ENTITY, ' && day === budget.day', ''),
  {
    name: 'a day that comes back is paid anew',
    file: 'apps/ad-server/src/actors/campaign/budget.ts',
    search: '    if (day > this.#day) {\n',
    replacement: '    if (day !== this.#day) {\n',
    tests: ['test/simulation/ad-budget.test'],
    simulation: "a campaign's budget is never overspent while wall clocks jump or freeze",
  },
  {
    name: 'spending rights end by the wall clock',
    file: 'apps/ad-server/src/actors/campaign/campaign-entity.ts',
    search: '    return this.#context.system.platform.clock.monotonicMs()\n',
    replacement: '    return this.#context.system.platform.clock.wallMs()\n',
    tests: ['test/apps/ad-server-budgets'],
  },
]
