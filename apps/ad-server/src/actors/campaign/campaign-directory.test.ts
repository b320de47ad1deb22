import { describe, expect, it } from 'vitest'
import type { CampaignChange } from './campaign-directory.ts'
import { CampaignDirectory, changesBetween } from './campaign-directory.ts'
import type { CampaignRecord } from '../../shared/campaign-record.ts'

function record(more: Partial<CampaignRecord> = {}): CampaignRecord {
  return {
    campaignId: 'shoes|spring',
    advertiserId: 'shoes',
    status: 'Active',
    epoch: 1,
    configHash: 1,
    maxCpmMicros: 5_000_000,
    categories: [],
    siteAllowlist: [],
    budgetMicros: 1_000_000,
    spentMicros: 0,
    outstandingMicros: 0,
    isExhausted: false,
    day: 7,
    owner: 1,
    revision: 1,
    ...more,
  }
}

describe('CampaignDirectory after a campaign is paused', () => {
  it('ignores a campaign record with an older epoch, even if that record has a higher revision', () => {
    const directory = new CampaignDirectory()
    directory.observe(record({ epoch: 2, status: 'Paused', revision: 5 }))
    directory.observe(record({ epoch: 1, revision: 99 }))
    directory.observe(record({ epoch: 2, revision: 4 }))

    expect(directory.recordOf('shoes|spring')?.status).toBe('Paused')
  })
})

describe('campaign changes', () => {
  const types = (before: CampaignRecord | undefined, after: CampaignRecord): string[] =>
    changesBetween(before, after).map(({ type }) => type)

  it.each([
    ['a new active campaign', undefined, {}, ['CampaignStarted']],
    ['a new paused campaign', undefined, { status: 'Paused' }, []],
    ['an active campaign is paused', {}, { status: 'Paused', epoch: 2 }, ['CampaignStopped']],
    ['a paused campaign is resumed', { status: 'Paused' }, {}, ['CampaignStarted']],
    ['a campaign is paused and resumed between two records', {}, { epoch: 2 }, ['CampaignStarted']],
    ['the budget becomes exhausted', {}, { isExhausted: true }, ['BidsChanged']],
    ['the budget is no longer exhausted', { isExhausted: true }, {}, ['BidsChanged']],
    ["the campaign's catalog entry changes", {}, { configHash: 2 }, ['BidsChanged']],
    ['the bid changes', {}, { maxCpmMicros: 6_000_000 }, ['CpmUpdated']],
    ['only the spent amount changes', {}, { spentMicros: 10 }, []],
  ] as const)(
    "changesBetween() derives the change events from a campaign's old and new record: %s",
    (_, before, after, expected) => {
      expect(
        types(
          before === undefined ? undefined : record(before as Partial<CampaignRecord>),
          record(after as Partial<CampaignRecord>),
        ),
      ).toEqual(expected)
    },
  )

  it('CampaignDirectory notifies a listener once per change, until the listener unsubscribes', () => {
    const directory = new CampaignDirectory()
    const heard: CampaignChange[] = []
    const unsubscribe = directory.onChange((change) => heard.push(change))
    directory.observe(record())
    directory.observe(record())
    unsubscribe()
    directory.observe(record({ status: 'Paused', revision: 2 }))

    expect(heard).toEqual([{ type: 'CampaignStarted', campaignId: 'shoes|spring' }])
  })
})
