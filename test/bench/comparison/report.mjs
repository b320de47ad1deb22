// Formats a summary as text or as Markdown. A table is a list of rows, of which the first is the header.
import { cases } from './cases.mjs'
import { REFERENCES } from './summary.mjs'

/** The rows of the second Markdown table: label, case and field. */
const COSTS = [
  ['One write at a time, p50 (ms)', 'latency', 'ms'],
  ['One write at a time, p99 (ms)', 'latency', 'p99Ms'],
  ['CPU time for a write (µs)', 'write-64', 'cpuUs'],
  ['CPU time for a read (µs)', 'read', 'cpuUs'],
  ["Client's CPU time for a write (µs)", 'write-64', 'clientUs'],
  ['Start to first write (ms)', 'start', 'ms'],
  ['Memory at start (MB)', 'start', 'megabytes'],
  ['Memory after `new` (MB)', 'new', 'megabytes'],
  ['Entities in `new`', 'new', 'count'],
  ['Entities in `timers`', 'timers', 'count'],
  ['Sync calls for a write', 'fsync', 'syncsEach'],
]

const RATIOS =
  'Above 1, the first side is faster; in a row of CPU time, it uses more. Each ratio is a median with the range of its rounds. In rows-1m, PostgreSQL runs a single UPDATE.'

const unique = (values) => [...new Set(values)]
const cell = (value = '') =>
  typeof value === 'number' ? value.toLocaleString('en-US', { maximumSignificantDigits: 3 }) : value

function heading({ node, cores, rounds, seconds, isQuick }) {
  const warning = isQuick ? ' The figures of --quick are not meaningful.' : ''
  return `Node.js ${node}, ${cores} cores, ${rounds} ${rounds === 1 ? 'round' : 'rounds'}, ${seconds} s.${warning}`
}

function ratioCell(ratio) {
  if (ratio === undefined) return undefined
  const [median, least, most] = [ratio.median, ratio.least, ratio.most].map((value) =>
    value < 10 ? value.toPrecision(2) : value.toFixed(0),
  )
  return `${median} (${least} to ${most})`
}

function ratioTable({ pairs }) {
  const names = Object.keys(cases).filter((name) => pairs.some(({ ratios }) => name in ratios))
  return [
    ['Ratio', ...names],
    ...pairs.map(({ pair, ratios }) => [pair, ...names.map((name) => ratioCell(ratios[name]))]),
  ]
}

function notes({ peers }, { lines }) {
  const all = lines.flatMap(({ case: name, side, error, skipped }) => [
    error && `${side} FAILED in ${name}: ${error}`,
    skipped && `${side} was skipped: ${skipped}`,
  ])
  return [...unique(all.filter(Boolean)), `Pinned versions: ${peers.join(', ')}`]
    .map((note) => `- ${note}`)
    .join('\n')
}

function aligned(table) {
  const rows = table.map((row) => row.map((value) => cell(value)))
  const widths = rows[0].map((_, i) =>
    Math.max(i === 0 ? 16 : 9, ...rows.map((row) => row[i].length)),
  )
  const pad = (text, i) => (i === 0 ? text.padEnd(widths[i]) : text.padStart(widths[i]))
  return rows.map((row) => row.map(pad).join('  ').trimEnd()).join('\n')
}

export function textReport(run, summary) {
  const tables = unique(summary.lines.map((line) => line.case)).map((name) => {
    const lines = summary.lines.filter((line) => line.case === name)
    const fields = unique(lines.flatMap(({ figures }) => Object.keys(figures)))
    const rows = lines.map(({ side, figures, ratio, error, skipped }) => [
      side,
      ...fields.map((field) => figures[field]),
      ...Object.values(ratio),
      error ? 'FAILED' : skipped && 'skipped',
    ])
    const header = ['', ...fields, ...REFERENCES.map((ours) => `${ours} x`), '']
    return `${name}: ${cases[name].about}\n${aligned([header, ...rows])}`
  })
  const ratios = summary.pairs.length > 0 ? [`${RATIOS}\n${aligned(ratioTable(summary))}`] : []
  return [heading(run), ...tables, ...ratios, notes(run, summary)].join('\n\n')
}

function markdown([header, ...rows]) {
  const format = (row) => `| ${row.map((value) => cell(value)).join(' | ')} |`
  return [format(header), `|---${'|--:'.repeat(header.length - 1)}|`, ...rows.map(format)].join(
    '\n',
  )
}

/** A column for each side. Rows and columns without a figure are left out. */
function sideTable(title, rows, { lines, sideNames }) {
  function value([, name, field], side) {
    const line = lines.find((each) => each.case === name && each.side === side)
    return line?.error ? 'FAILED' : line?.figures[field]
  }
  const hasFigure = (row, side) => typeof value(row, side) === 'number'
  const kept = rows.filter((row) => sideNames.some((side) => hasFigure(row, side)))
  const columns = sideNames.filter((side) => kept.some((row) => value(row, side) !== undefined))
  return [
    [title, ...columns],
    ...kept.map((row) => [row[0], ...columns.map((side) => value(row, side))]),
  ]
}

export function markdownReport(run, summary) {
  const rates = Object.keys(cases).map((name) => [`\`${name}\``, name, 'perSecond'])
  const tables = [
    sideTable('Operations a second', rates, summary),
    sideTable('Latency and cost', COSTS, summary),
    ratioTable(summary),
  ].filter((table) => table.length > 1)
  const legend = summary.pairs.length > 0 ? [RATIOS] : []
  return [heading(run), ...tables.map(markdown), ...legend, notes(run, summary)].join('\n\n')
}
