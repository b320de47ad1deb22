// Reduces the rounds to medians and ratios.

/** Every line is compared with these sides. */
export const REFERENCES = ['troupe', 'troupe-pg']

/** Each ratio is the first side's speed, or with `isCpu` its CPU time, divided by the second's. */
const PAIRS = [
  { ours: 'troupe-websocket', theirs: 'pg-transaction' },
  { ours: 'troupe-fetch', theirs: 'pg-fetch' },
  { ours: 'troupe-far', theirs: 'pg-far' },
  ...['pg-transaction', 'pg-update'].flatMap((theirs) =>
    REFERENCES.map((ours) => ({ ours, theirs })),
  ),
  { ours: 'troupe', theirs: 'workerd' },
  { ours: 'troupe', theirs: 'troupe-route', about: 'gateway / own route' },
  { ours: 'troupe-pg', theirs: 'troupe-pg-route', about: 'gateway / own route, PostgreSQL' },
  { ours: 'troupe-websocket', theirs: 'troupe-fetch', about: 'websocket / fetch client' },
  { ours: 'troupe-pg-3', theirs: 'troupe-pg', about: 'CPU time, three nodes / one', isCpu: true },
  { ours: 'troupe-pg', theirs: 'earlier-pg' },
  {
    ours: 'troupe-pg-3',
    theirs: 'earlier-pg-3',
    about: 'CPU time, three nodes / earlier',
    isCpu: true,
  },
]

function median(values) {
  const sorted = values.toSorted((a, b) => a - b)
  if (sorted.length === 0) return undefined
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2
}

/** The ratio within each round that both sides have run. */
function quotients(above = [], below = [], field) {
  return above.map((figures, i) => figures[field] / below[i]?.[field]).filter(Number.isFinite)
}

/** Above 1, `ours` is faster. A case has either a rate or a duration. */
const speedRatios = (ours, theirs) => [
  ...quotients(ours, theirs, 'perSecond'),
  ...quotients(theirs, ours, 'ms'),
]

function line(name, side, bySide) {
  const rounds = bySide[side]
  const good = rounds.filter(({ error, skipped }) => !error && !skipped)
  const byField = Object.keys(good[0] ?? {}).map((field) => [
    field,
    median(good.map((each) => each[field])),
  ])
  const toReferences = (ratioOf) =>
    Object.fromEntries(REFERENCES.map((ours) => [ours, ratioOf(bySide[ours])]))
  const { error, skipped } = rounds.at(-1)
  return {
    case: name,
    side,
    figures: Object.fromEntries(byField),
    ratio: toReferences((ours) => median(speedRatios(ours, rounds))),
    cpuRatio: toReferences((ours) => median(quotients(rounds, ours, 'cpuUs'))),
    error,
    skipped,
    rounds,
  }
}

function pair({ ours, theirs, about = `${ours} / ${theirs}`, isCpu }, results) {
  const ratios = Object.entries(results).flatMap(([name, bySide]) => {
    const both = [bySide[ours], bySide[theirs]]
    if (both.some((rounds) => rounds?.at(-1).error)) return []
    const all = isCpu ? quotients(...both, 'cpuUs') : speedRatios(...both)
    return all.length === 0
      ? []
      : [[name, { median: median(all), least: Math.min(...all), most: Math.max(...all) }]]
  })
  return ratios.length > 0 ? [{ pair: about, ratios: Object.fromEntries(ratios) }] : []
}

/** `results` holds, by case and side, the figures or the error of each round. */
export function summarize(results, sideNames) {
  return {
    sideNames,
    lines: Object.entries(results).flatMap(([name, bySide]) =>
      Object.keys(bySide).map((side) => line(name, side, bySide)),
    ),
    pairs: PAIRS.flatMap((each) => pair(each, results)),
  }
}
