// The report for a range of days: totals, a chart, a table and the CSV file.
import { api, onSubmit, poll, request } from './api.js'
import { $, count, dollars, element, say, setRows, update } from './dom.js'
import UPlot from './uplot.js'

const DAY_MS = 86_400_000
const NONE = { impressions: 0, clicks: 0, spentMicros: 0 }
const { from, to, metric } = $('range').elements
/** By campaign id. */
let today
const todayListeners = []
/** The whole range is read rarely, and today's rows are put into it. */
let cached
let shown
let campaignIds
let chart

/** Undefined until the report is loaded. */
export const todayOf = (campaignId) => today && (today.get(campaignId) ?? NONE)

export const onToday = (listener) => todayListeners.push(listener)

/** The report marks all other campaigns as removed. */
export function setCampaignIds(ids) {
  campaignIds = new Set(ids)
}

const dateOf = (ms) => new Date(ms).toISOString().slice(0, 10)
const rangeQuery = () => new URLSearchParams({ from: from.value, to: to.value }).toString()

async function load() {
  // The server decides what today is: the simulator has a calendar of its own.
  const latest = await api('GET', '/reports')
  const date = latest.to
  today = totalsBy('campaignId', latest.rows)
  for (const listener of todayListeners) listener()
  update(from, { defaultValue: dateOf(Date.parse(date) - 6 * DAY_MS) })
  update(to, { defaultValue: date })
  if (!from.validity.valid || !to.validity.valid)
    throw new Error('enter two days from 2000 to 2099')
  if (from.value > to.value) throw new Error('the first day is after the last one')
  const query = rangeQuery()
  let range = cached
  if (range?.query !== query || range.date !== date || Date.now() - range.readAt > 60_000)
    cached = range = { ...(await api('GET', `/reports?${query}`)), query, date, readAt: Date.now() }
  if (date < range.from || date > range.to) return range
  return { ...range, rows: [...range.rows.filter((row) => row.date !== date), ...latest.rows] }
}

function add(sum, row) {
  return {
    ...row,
    impressions: sum.impressions + row.impressions,
    clicks: sum.clicks + row.clicks,
    spentMicros: sum.spentMicros + row.spentMicros,
  }
}

function totalsBy(field, rows) {
  const totals = new Map()
  for (const row of rows) totals.set(row[field], add(totals.get(row[field]) ?? NONE, row))
  return totals
}

function show(report) {
  if (report === undefined) return
  shown = report
  const figures = ({ impressions, clicks, spentMicros }) => [
    count(impressions),
    count(clicks),
    dollars(spentMicros),
  ]
  for (const [i, textContent] of figures(report.rows.reduce(add, NONE)).entries())
    update($('totals').querySelectorAll('dd')[i], { textContent })
  const lines = [...totalsBy('campaignId', report.rows).values()]
    .sort((a, b) => b.spentMicros - a.spentMicros)
    .map((sum) => [
      `${sum.campaignName}${campaignIds?.has(sum.campaignId) === false ? ' (removed)' : ''}`,
      ...figures(sum),
    ])
  setRows($('by-campaign'), lines)
  $('no-report').hidden = lines.length > 0
  const days = totalsBy('date', report.rows)
  const [times, values] = [[], []]
  for (let ms = Date.parse(report.from); ms <= Date.parse(report.to); ms += DAY_MS) {
    times.push(ms / DAY_MS)
    values.push(days.get(dateOf(ms))?.[metric.value] ?? 0)
  }
  chart ??= newChart()
  chart.setData([times, values])
  $('chart').ariaLabel =
    `${metric.selectedOptions[0].text} for each day from ${report.from} to ${report.to}`
}

const chartSize = () => ({ width: $('chart').clientWidth, height: 200 })

/** The x values are days since 1970. */
function newChart() {
  const color = (name) => () => getComputedStyle(document.body).getPropertyValue(`--${name}`)
  const amount = (value) => (metric.value === 'spentMicros' ? dollars(value) : count(value))
  const day = (n) =>
    new Date(n * DAY_MS).toLocaleDateString('en', {
      month: 'short',
      [Date.parse(shown.to) - Date.parse(shown.from) > 365 * DAY_MS ? 'year' : 'day']: 'numeric',
      timeZone: 'UTC',
    })
  const wholeSteps = Array.from({ length: 16 }, (_, n) => [1, 2, 5].map((m) => m * 10 ** n)).flat()
  const axis = { stroke: color('quiet'), incrs: wholeSteps, ticks: { show: false } }
  const options = {
    ...chartSize(),
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: { time: false, range: ({ data: [days] }) => [days[0] - 0.5, days.at(-1) + 0.5] },
      y: {
        range: (_chart, _min, max) => [
          0,
          Math.max(1.1 * max, metric.value === 'spentMicros' ? 10_000 : 4),
        ],
      },
    },
    axes: [
      { ...axis, size: 30, space: 56, grid: { show: false }, values: (_, days) => days.map(day) },
      {
        ...axis,
        size: (_, labels) => 16 + 7 * Math.max(0, ...(labels ?? []).map(({ length }) => length)),
        grid: { stroke: color('line'), width: 1 },
        values: (_, values) => values.map(amount),
      },
    ],
    series: [
      { label: 'Day', value: (_, n) => (n === null ? '–' : dateOf(n * DAY_MS)) },
      {
        label: 'Total',
        value: (_, value) => (value === null ? '–' : amount(value)),
        fill: color('accent'),
        width: 0,
        paths: UPlot.paths.bars({ size: [0.7, 64] }),
        points: { show: false },
      },
    ],
  }
  const made = new UPlot(options, [[0], [0]], $('chart'))
  new ResizeObserver(() => made.setSize(chartSize())).observe($('chart'))
  return made
}

const refresh = poll(2_000, $('report-problem'), load, show)
$('range').addEventListener('change', ({ target }) => {
  // The error of an earlier download.
  say($('range').querySelector('output'), '')
  if (target === metric) show(shown)
  else void refresh()
})
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => show(shown))

onSubmit($('range'), async (range) => {
  const response = await request('GET', `/reports?${rangeQuery()}&format=csv`)
  const href = URL.createObjectURL(await response.blob())
  element('a', { href, download: `report-${range.from}-${range.to}.csv` }).click()
  window.setTimeout(() => URL.revokeObjectURL(href), 60_000)
  return ''
})
