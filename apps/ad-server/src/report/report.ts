import { stringify } from 'csv-stringify/sync'
import { UserError } from 'troupe'
import * as z from 'zod'
import { DAY_MS } from '../scenario-clock.ts'
import type { ReportClient, StoredLine } from './report-entity.ts'

const counts = { impressions: z.int(), clicks: z.int(), spentMicros: z.int() }
const row = z
  .object({
    date: z.iso.date().describe('the first day of the report, if groupBy leaves out day'),
    advertiserId: z.string(),
    campaignId: z.string(),
    campaignName: z.string(),
    creativeId: z.string().describe('empty if unknown'),
    siteId: z.string().describe('empty if unknown'),
    ...counts,
  })
  .meta({ id: 'ReportRow' })

export const reportSchema = z
  .object({ from: z.iso.date(), to: z.iso.date(), rows: z.array(row), totals: z.object(counts) })
  .meta({ id: 'Report' })

export type Report = z.output<typeof reportSchema>
export type ReportRow = z.output<typeof row>

const CAMPAIGN = ['advertiserId', 'campaignId', 'campaignName'] as const
const GROUPS = {
  day: ['date'],
  campaign: CAMPAIGN,
  creative: [...CAMPAIGN, 'creativeId'],
  site: ['siteId'],
} as const

export type Group = keyof typeof GROUPS
export const ALL_GROUPS: readonly Group[] = Object.keys(GROUPS) as Group[]

function columnsOf(groups: readonly Group[]): string[] {
  const kept = new Set<string>(groups.flatMap((group) => GROUPS[group]))
  return Object.keys(row.shape).filter((column) => kept.has(column) || column in counts)
}

/** Reads the report for the days `from` to `to`, inclusive. Without `campaignId`, covers all campaigns ever charged. */
export async function readReport(
  client: ReportClient,
  from: number,
  to: number,
  campaignId?: string,
  groups: readonly Group[] = ALL_GROUPS,
): Promise<Report> {
  const kept = new Set(columnsOf(groups))
  const keep = (column: keyof ReportRow, text: string): string => (kept.has(column) ? text : '')
  const rows = new Map<string, ReportRow>()
  const add = (id: string, name: string, line: StoredLine): void => {
    const names = {
      date: dateOf(kept.has('date') ? line.day : from),
      advertiserId: keep('advertiserId', line.advertiserId),
      campaignId: keep('campaignId', id),
      campaignName: keep('campaignName', name || id),
      creativeId: keep('creativeId', line.creativeId),
      siteId: keep('siteId', line.siteId),
    }
    const key = [
      names.date,
      names.campaignId,
      names.creativeId,
      names.siteId,
      names.advertiserId,
    ].join('\n')
    const sum = rows.get(key) ?? { ...names, impressions: 0, clicks: 0, spentMicros: 0 }
    sum.impressions += line.impressions
    sum.clicks += line.clicks
    sum.spentMicros += line.spentMicros
    rows.set(key, sum)
  }
  const read = async (id: string): Promise<void> => {
    for (let after: string | undefined, hasMore = true; hasMore; hasMore = after !== undefined) {
      const { name, lines, next } = await client(id, { timeout: '10s' }).read(from, to, after)
      for (const line of lines) add(id, name, line)
      if (rows.size > ROWS_MAX)
        throw new UserError(
          'TOO_LARGE',
          `the report would have over ${ROWS_MAX} rows; ask for fewer days, for one campaign, or for sums with groupBy=campaign`,
        )
      after = next
    }
  }
  let group: string[] = []
  for await (const id of campaignId === undefined ? campaignIdsOf(client) : [campaignId]) {
    if (group.push(id) < 32) continue
    await Promise.all(group.map(read))
    group = []
  }
  await Promise.all(group.map(read))
  const sorted = [...rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, each]) => each)
  const sum = (field: keyof typeof counts): number =>
    sorted.reduce((all, each) => all + each[field], 0)
  const totals = {
    impressions: sum('impressions'),
    clicks: sum('clicks'),
    spentMicros: sum('spentMicros'),
  }
  return { from: dateOf(from), to: dateOf(to), rows: sorted, totals }
}

/** Lists the campaign ids. A listing rejects with the store's own error, so this converts it to UNCONFIRMED. */
async function* campaignIdsOf(client: ReportClient): AsyncGenerator<string> {
  try {
    yield* client.list()
  } catch (error) {
    throw new UserError('UNCONFIRMED', `cannot read the report: ${(error as Error).message}`)
  }
}

/**
 * Formats a report as CSV. Names that a spreadsheet would read as formulas, numbers or dates get a leading apostrophe.
 */
export function toCsv({ rows }: Report, groups: readonly Group[] = ALL_GROUPS): string {
  const asText = (text: string, { column }: { readonly column?: unknown }): string =>
    column !== 'date' && isConverted(text) ? `'${text}` : text
  return stringify(rows, {
    columns: columnsOf(groups),
    header: true,
    bom: true,
    record_delimiter: 'windows',
    quoted_match: /[;\t\r\n]/,
    escape_formulas: true,
    cast: { string: asText },
  })
}

/**
 * Returns whether a spreadsheet would convert `text`, like `007`, `1e5`, `$5`, `May 2026`, `9 am`, `TRUE` or `#N/A`.
 */
function isConverted(text: string): boolean {
  if (/^\s*(true|false)\s*$|^\s*[#=+@-]/i.test(text)) return true
  return /\d/.test(text) && !/\p{L}/u.test(text.replaceAll(NUMERIC_WORDS, ''))
}

export function dateOf(day: number): string {
  return new Date(day * DAY_MS).toISOString().slice(0, 10)
}

const NUMERIC_WORDS =
  /jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?|oct(ober)?|(nov|dec)(ember)?|(?<=\d) ?([ap]m|[et])/gi
const ROWS_MAX = 200_000
