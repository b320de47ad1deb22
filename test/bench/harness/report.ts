import type { Measured, MeasuredGoal, Range } from './measure.ts'

export function jsonLine(suite: string, measured: Measured): string {
  const line = {
    suite,
    case: measured.name,
    value: measured.value,
    unit: measured.unit,
    rounds: measured.rounds,
    range: measured.range,
    ...(measured.ratioToRaw === undefined
      ? {}
      : {
          raw: measured.rawName,
          ratioToRaw: measured.ratioToRaw,
          ratioRange: measured.ratioRange,
        }),
    ...(Object.keys(measured.also).length === 0
      ? {}
      : { also: measured.also, alsoRanges: measured.alsoRanges }),
    ...(measured.goals.length === 0 ? {} : { goals: measured.goals.map(goalObject) }),
  }
  return JSON.stringify(line, (_, each: unknown) =>
    typeof each === 'number' ? rounded(each) : each,
  )
}

function goalObject({ text, actual, met }: MeasuredGoal): object {
  return actual === undefined ? { goal: text } : { goal: text, actual, met }
}

/** A table for people: a line a case, then a line for each further figure and each goal. */
export function table(suite: string, all: readonly Measured[]): string {
  const rows: (readonly string[])[] = [
    ['case', 'ours', 'range', 'raw', 'ours / raw', 'range', 'unit', 'goal'],
  ]
  const notes = new Set<string>()
  for (const measured of all) {
    const { name, value, range, raw, ratioToRaw, ratioRange, unit, goals } = measured
    const spread = rangeText(measured, range)
    const ratio = [ratioText(ratioToRaw), rangeText(measured, ratioRange)]
    const first = goals[0] === undefined ? '' : goalText(goals[0])
    rows.push([name, figure(value), spread, figure(raw), ...ratio, unit, first])
    for (const goal of goals.slice(1)) rows.push(['', '', '', '', '', '', '', goalText(goal)])
    for (const [also, each] of Object.entries(measured.also)) {
      rows.push([`  ${also}`, figure(each), rangeText(measured, measured.alsoRanges[also])])
    }
    if (raw !== undefined && measured.rawName !== 'trampoline') {
      notes.add(`raw of ${name}: ${measured.rawName}`)
    }
  }
  const widths = columnWidths(rows)
  const lines = rows.map((row) =>
    row
      .map((text, i) => {
        const width = widths[i] ?? 0
        return i === 0 || i >= 6 ? text.padEnd(width) : text.padStart(width)
      })
      .join('  ')
      .trimEnd(),
  )
  return [suite, ...[...lines, ...notes].map((line) => `  ${line}`), ''].join('\n')
}

/** The same as a table of Markdown, for `docs/reference/benchmarks.md`. */
export function markdown(suite: string, all: readonly Measured[]): string {
  const lines = [
    '| Suite | Case | Value | Range | Unit | Floor | Ratio to it | Range | Goal, reached, met |',
    '|---|---|---|---|---|---|---|---|---|',
  ]
  const row = (...cells: readonly string[]): void => void lines.push(`| ${cells.join(' | ')} |`)
  for (const measured of all) {
    const { name, value, range, unit, ratioToRaw, ratioRange } = measured
    const spread = (each: Range | undefined): string => rangeText(measured, each)
    const goals = measured.goals.map(goalText).join('; ')
    const floor = ratioToRaw === undefined ? '' : measured.rawName
    const ratio = ratioToRaw === undefined ? '' : figure(ratioToRaw)
    row(suite, name, figure(value), spread(range), unit, floor, ratio, spread(ratioRange), goals)
    for (const [also, each] of Object.entries(measured.also)) {
      row(
        '',
        `${name}: ${also}`,
        figure(each),
        spread(measured.alsoRanges[also]),
        '',
        '',
        '',
        '',
        '',
      )
    }
  }
  return `${lines.join('\n')}\n`
}

function goalText({ text, actual, met }: MeasuredGoal): string {
  if (actual === undefined) return `${text}: not measured here`
  return `${text}: ${figure(actual)}, ${met === true ? 'yes' : 'no'}`
}

export function columnWidths(rows: readonly (readonly string[])[]): readonly number[] {
  const columns = rows[0]?.length ?? 0
  return Array.from({ length: columns }, (_, i) =>
    Math.max(...rows.map((row) => (row[i] ?? '').length)),
  )
}

function figure(value: number | undefined): string {
  return value === undefined
    ? '-'
    : rounded(value).toLocaleString('en', { maximumFractionDigits: 4 })
}

function ratioText(ratio: number | undefined): string {
  return ratio === undefined ? '-' : `${rounded(ratio)} x`
}

/** A single round says nothing about how much a figure varies, so it gets no range. */
function rangeText({ rounds }: Measured, range: Range | undefined): string {
  if (range === undefined) return ''
  return rounds === 1 ? 'one round' : `${figure(range[0])} to ${figure(range[1])}`
}

function rounded(value: number): number {
  return Number(value.toPrecision(4))
}
