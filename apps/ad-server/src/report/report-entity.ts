import { hash } from 'node:crypto'
import { type Client, entity } from 'troupe'
import { type Batch, type ReportLine, sumOf } from '../shared/ledger.ts'

export interface StoredLine extends ReportLine {
  readonly advertiserId: string
}

/** Identifies the campaign entity that sends a batch of charges. */
export interface Source {
  readonly advertiserId: string
  readonly incarnation: string
  readonly name: string | undefined
}

export type ReportClient = Client<{ report: typeof reportEntity }>['report']

/** Stores one campaign's daily report, keyed by `campaignId`. The report outlives the campaign, for billing. */
export const reportEntity = entity('report', {
  state: { name: '', applied: new Map<string, number>() },
  collections: { lines: {} as StoredLine },
  methods: {
    async add(self, { advertiserId, incarnation, name }: Source, batch: Batch) {
      if (batch.number <= (self.state.applied.get(incarnation) ?? 0)) return
      self.state.applied.set(incarnation, batch.number)
      self.state.name = name ?? self.state.name
      const lines = self.collection('lines')
      const add = async (line: ReportLine): Promise<void> => {
        // Hash the advertiser, creative and site ids, because together they can exceed the key length limit.
        const key =
          dayKey(line.day) +
          hash('sha256', `${advertiserId}|${line.creativeId}|${line.siteId}`, 'base64url')
        lines.set(key, Object.assign(sumOf(line, await lines.get(key)), { advertiserId }))
      }
      for (let { day, spentMicros } of batch.totals ?? []) {
        for await (const [, line] of lines.entries({ prefix: dayKey(day) }))
          if (line.advertiserId === advertiserId) spentMicros -= line.spentMicros
        if (spentMicros > 0)
          await add({ day, creativeId: '', siteId: '', impressions: 0, clicks: 0, spentMicros })
      }
      await Promise.all(batch.lines.map(add))
    },

    /**
     * Returns one page of report lines for the days `from` to `to`. Pass the returned `next` as `after` to continue.
     */
    async read(self, from: number, to: number, after: string = dayKey(from)) {
      const lines: StoredLine[] = []
      let next: string | undefined
      for await (const [key, line] of self.collection('lines').entries({ after, limit: PAGE })) {
        if (line.day > to) break
        if (lines.push(line) === PAGE) next = key
      }
      return { name: self.state.name, lines, next }
    },
  },
})

function dayKey(day: number): string {
  return `${String(day).padStart(7, '0')}/`
}

const PAGE = 500
