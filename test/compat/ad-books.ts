// The ad server's records of spend that has not reached the report yet.
import { defineApp } from 'troupe'
import { LWWMapKey } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import type { Line } from '../../apps/ad-server/src/shared/budget-protocol.ts'
import { SpendJournal } from '../../apps/ad-server/src/shared/spend-journal.ts'
import { Ledger, type ReportLine } from '../../apps/ad-server/src/shared/ledger.ts'
import { reportEntity } from '../../apps/ad-server/src/report/report-entity.ts'

export const JOURNAL = LWWMapKey.create<string, number | string>('lease-spend-durable')
export const TOTALS = LWWMapKey.create<string, number | string>('lease-spend')
export const LEASE_ID = 'node-1.7'
/** More lines than one entry of the journal counts. */
export const SPEND = {
  spentMicros: 99_000,
  lines: Array.from({ length: 33 }, (_, i): Line => [`box-${i}`, 'thé', i + 1, 3_000]),
}
/** The total of the lease after one more impression, which its lines do not have yet. */
export const LATEST_MICROS = 102_000
export const CHARGES = ['sent', 'waiting'].map((creativeId, i): ReportLine => ({
  day: 20_000 + i,
  creativeId,
  siteId: 'thé',
  impressions: 3,
  clicks: 1,
  spentMicros: 9_000,
}))

const self = { uid: 'new' }

/** A cluster of one member. */
export const HEALTHY = { self, state: { members: [{ node: self }], unreachable: [] } }

/** A cluster with an unreachable member, in which the durable journal has the lines of each lease. */
export const PARTITIONED = { self, state: { ...HEALTHY.state, unreachable: ['lost'] } }

export function startBooks() {
  return testApp(defineApp({ name: 'books', entities: { report: reportEntity } }), { nodes: 1 })
}

/** The journal's entries for `SPEND` and `LATEST_MICROS`, and a ledger with one of `CHARGES` in its batch and one behind it. */
export async function writeBooks() {
  await using t = await startBooks()
  const { data } = t.nodes[0]
  const journal = new SpendJournal(data, PARTITIONED)
  journal.write('durable', new Map([[LEASE_ID, SPEND]]))
  journal.write('memory', new Map([[LEASE_ID, { ...SPEND, spentMicros: LATEST_MICROS }]]))
  await t.clock.advance('1s')
  const ledger = new Ledger({ batch: undefined, lines: [] })
  const states = CHARGES.map((line) => (ledger.add(line), ledger.state(5)))
  return {
    journal: [...data.read(JOURNAL)!.entries()],
    totals: [...data.read(TOTALS)!.entries()],
    ledger: states.at(-1),
  }
}

/** The journal of a healthy cluster: the total of `SPEND` without its lines, and the node's mark. */
export async function writeBareTotal() {
  await using t = await startBooks()
  const { data } = t.nodes[0]
  const journal = new SpendJournal(data, HEALTHY)
  journal.forgetSettled(1.75e12)
  await t.clock.advance('1s')
  journal.write('durable', new Map([[LEASE_ID, SPEND]]))
  await t.clock.advance('1s')
  return { journal: [...data.read(JOURNAL)!.entries()], totals: [...data.read(TOTALS)!.entries()] }
}
