// The faults and checks that the real network and the simulator share.
import { NODES, type Report, SINGLETON } from './network-sample.ts'

/** Nodes are given by number. The singleton starts on node 0. */
export interface Fault {
  readonly name: string
  /** No packet passes between these two groups. */
  readonly cut?: readonly [readonly number[], readonly number[]]
  readonly withoutStore?: readonly number[]
  /** These open connections carry nothing ever again, while new ones work. */
  readonly forgets?: 'links' | 'links and store'
  readonly forMs: number
  /** The fault occurs this often, with `PAUSE_MS` between. Default 1. */
  readonly times?: number
  /** How many nodes it must end. */
  readonly ends: number
}

const SPLIT = [
  [0, 1],
  [2, 3, 4],
] as const

export const FAULTS: readonly Fault[] = [
  { name: 'a partition with the store on both sides', cut: SPLIT, forMs: 13_000, ends: 2 },
  {
    name: 'a partition with the store on the larger side',
    cut: SPLIT,
    withoutStore: [0, 1],
    forMs: 11_000,
    ends: 2,
  },
  {
    name: 'a partition with the store on the smaller side',
    cut: [
      [0, 1, 2],
      [3, 4],
    ],
    withoutStore: [0, 1, 2],
    forMs: 11_000,
    ends: 3,
  },
  { name: 'a bridge', cut: [SPLIT[0], [3, 4]], forMs: 13_000, ends: 2 },
  { name: 'a cut of 3 s', cut: SPLIT, forMs: 3_000, ends: 0 },
  { name: 'a cut of 4 s', cut: SPLIT, forMs: 4_000, ends: 0 },
  { name: 'a cut of 5 s', cut: SPLIT, forMs: 5_000, ends: 0 },
  { name: 'flapping', cut: SPLIT, forMs: 2_000, times: 5, ends: 0 },
  { name: 'forgotten links', forgets: 'links', forMs: 0, ends: 0 },
  { name: 'forgotten links and store connections', forgets: 'links and store', forMs: 0, ends: 0 },
  { name: 'one node without the store', withoutStore: [0], forMs: 20_000, ends: 1 },
]

/** For test titles. Vitest would shorten a `$name`. */
export const NAMED_FAULTS = FAULTS.map((fault) => [fault.name, fault] as const)

const PAUSE_MS = 1_500
/** A node that is being evicted may confirm writes for this long after the fault has begun. Reads miss them until its handover. */
const GRACE_MS = 1_500
/** A fault that ends nodes does so within this time, even if it has healed before. */
const WATCH_MS = 14_000

/** Five nodes that run the sample. One that ends is restarted. */
export interface Testbed {
  /** Grows while the nodes run. */
  readonly reports: readonly Report[]
  now(): number
  sleep(ms: number): Promise<void>
  cut(left: readonly string[], right: readonly string[]): void
  cutFromStore(nodes: readonly string[]): void
  forget(withStore: boolean): void
  /** Ends the cuts. */
  heal(): void
}

export type Outcome = Awaited<ReturnType<typeof runFault>>

/** What every run of the fault must match. */
export const expected = ({ ends }: Fault): Partial<Outcome> => ({
  hasRecovered: true,
  endedNodes: ends,
  lostWrites: 0,
  staleReads: 0,
  doubledActors: [],
})

export async function runFault(bed: Testbed, fault: Fault) {
  if (!(await allWork(bed))) throw new Error('the nodes did not start to work')
  await bed.sleep(1_000)
  const host = only(bed.reports, 'Handled').findLast(({ actor }) => actor === SINGLETON)!.node
  const order = [host, ...NODES.filter((node) => node !== host)]
  const named = (numbers: readonly number[]) => numbers.map((number) => order[number]!)
  const { cut, withoutStore, forgets, forMs, times = 1 } = fault
  let began: number | undefined
  for (let time = 0; time < times; time++) {
    if (time > 0) await bed.sleep(PAUSE_MS)
    if (withoutStore) bed.cutFromStore(named(withoutStore))
    if (cut) bed.cut(named(cut[0]), named(cut[1]))
    if (forgets) bed.forget(forgets === 'links and store')
    began ??= bed.now()
    await bed.sleep(forMs)
    if (!forgets) bed.heal()
  }
  await bed.sleep(Math.max(began! + WATCH_MS - bed.now(), 3_000))
  const hasRecovered = await allWork(bed)
  // The last reads must start after the writes that `allWork` has seen.
  await bed.sleep(1_000)
  return { order: order.join(''), hasRecovered, ...judge(bed.reports, began!) }
}

/** Waits until each node has written, read and reached every actor once more. */
async function allWork(bed: Testbed): Promise<boolean> {
  const [since, first] = [bed.now(), bed.reports.length]
  while (bed.now() < since + 60_000) {
    await bed.sleep(500)
    const recent = bed.reports.slice(first)
    const handled = only(recent, 'Handled')
    const works = (name: string) => {
      const own = recent.filter(
        (each) => each.node === name && 'start' in each && each.start > since,
      )
      const reached = handled.filter(({ sender }) => sender === own.at(-1)?.life)
      return distinct(own, 'type') === 3 && distinct(reached, 'actor') === 6
    }
    if (NODES.every(works)) return true
  }
  return false
}

function judge(reports: readonly Report[], began: number) {
  const [writes, reads] = [only(reports, 'Wrote'), only(reports, 'Read')]
  const handled = only(reports, 'Handled')
  const lastLives = new Set(groups(reports, ({ node }) => node).map((own) => own.at(-1)!.life))
  const isEnded = ({ life }: Report) => !lastLives.has(life)

  // A write from just before the fault may not have left the evicted side either.
  const isExcused = (write: (typeof writes)[number]) =>
    isEnded(write) && write.at > began - 500 && write.start <= began + GRACE_MS
  const missedBy = ({ start, ids }: (typeof reads)[number]) => {
    const seen = new Set(ids)
    return writes.filter(({ at, id }) => at < start && !seen.has(id))
  }
  const lastReads = groups(reads, ({ node }) => node).map((own) => own.at(-1)!)
  const lost = [...new Set(lastReads.flatMap(missedBy))]
  const stale = reads.flatMap((read) => {
    const write = missedBy(read).find((each) => !isExcused(each))
    return write === undefined ? [] : [{ read, write }]
  })
  const when = ({ node, start, at }: (typeof writes | typeof reads)[number]) =>
    `${node} from ${Math.round(start - began)} to ${Math.round(at - began)} ms`

  // An actor had two instances if it returned to an earlier one.
  const doubled = groups(handled, ({ actor }) => actor).filter((own) => {
    const byTime = own.toSorted((a, b) => a.at - b.at)
    const changes = byTime.filter(({ instance }, i) => instance !== byTime[i - 1]?.instance)
    return changes.length > distinct(own, 'instance')
  })

  const tells = handled.filter(({ actor, sender }) => actor !== SINGLETON && lastLives.has(sender))
  const tellsByWay = groups(tells, ({ actor, sender }) => actor + sender)
  const replies = only(reports, 'Replied').filter((reply) => !isEnded(reply))
  /** The start and end of the longest gap in any of these series, counted from the start of the fault. */
  const silenceMs = (series: readonly (readonly Report[])[]) =>
    series
      .flatMap((own) => own.slice(1).map(({ at }, i) => [own[i]!.at, at] as const))
      .reduce((a, b) => (b[1] - b[0] > a[1] - a[0] ? b : a), [began, began])
      .map((at) => Math.round(at - began))
  return {
    endedNodes: distinct(reports, 'life') - lastLives.size,
    lostWrites: lost.length,
    staleReads: stale.length,
    firstStaleRead: stale[0] && `${when(stale[0].read)} missed ${when(stale[0].write)}`,
    doubledActors: doubled.map((own) => own[0]!.actor),
    /** Shows that the load worked. None of these may be 0. */
    load: {
      writes: writes.filter(({ start }) => start > began + GRACE_MS).length,
      reads: reads.filter(({ start }) => start > began + GRACE_MS).length,
      replies: replies.length,
      tells: tells.length,
    },
    /** These are only printed. `hosts` is the number of nodes that had sharded actors before the fault. */
    figures: {
      hosts: distinct(
        tells.filter(({ at }) => at < began),
        'node',
      ),
      lostTells: tellsByWay
        .map((own) => Math.max(...own.map(({ tick }) => tick)) + 1 - distinct(own, 'tick'))
        .reduce((sum, count) => sum + count, 0),
      tellSilenceMs: silenceMs(tellsByWay),
      singletonSilenceMs: silenceMs(groups(replies, ({ life }) => life)),
    },
  }
}

const only = <Type extends Report['type']>(reports: readonly Report[], type: Type) =>
  reports.filter((each): each is Report & { type: Type } => each.type === type)

const distinct = <T>(items: readonly T[], key: keyof T) =>
  new Set(items.map((item) => item[key])).size

function groups<T>(items: readonly T[], keyOf: (item: T) => string): T[][] {
  const byKey = new Map<string, T[]>(items.map((item) => [keyOf(item), []]))
  for (const item of items) byKey.get(keyOf(item))!.push(item)
  return [...byKey.values()]
}
