import type { Measured, MeasuredGoal } from './measure.ts'

export function jsonLine(suite: string, measured: Measured): string {
  return JSON.stringify({
    suite,
    case: measured.name,
    value: rounded(measured.value),
    unit: measured.unit,
    ...(measured.ratioToRaw === undefined
      ? {}
      : { raw: measured.rawName, ratioToRaw: rounded(measured.ratioToRaw) }),
    ...(Object.keys(measured.also).length === 0 ? {} : { also: roundedAll(measured.also) }),
    ...(measured.goals.length === 0 ? {} : { goals: measured.goals.map(goalObject) }),
  })
}

function goalObject({ text, actual, met }: MeasuredGoal): object {
  return actual === undefined ? { goal: text } : { goal: text, actual: rounded(actual), met }
}

/** A table for people: a line a case, then a line for each further figure and each goal. */
export function table(suite: string, all: readonly Measured[]): string {
  const rows: (readonly string[])[] = [
    ['case', 'ours', 'lowest to highest', 'raw', 'ours / raw', 'unit', 'goal'],
  ]
  const notes = new Set<string>()
  for (const measured of all) {
    const { name, value, range, raw, ratioToRaw, unit, goals } = measured
    const spread = `${figure(range[0])} to ${figure(range[1])}`
    const first = goals[0] === undefined ? '' : goalText(goals[0])
    rows.push([name, figure(value), spread, figure(raw), ratioText(ratioToRaw), unit, first])
    for (const goal of goals.slice(1)) rows.push(['', '', '', '', '', '', goalText(goal)])
    for (const [also, each] of Object.entries(measured.also)) {
      rows.push([`  ${also}`, figure(each), '', '', '', '', ''])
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
        return i === 0 || i >= 5 ? text.padEnd(width) : text.padStart(width)
      })
      .join('  ')
      .trimEnd(),
  )
  return [suite, ...[...lines, ...notes].map((line) => `  ${line}`), ''].join('\n')
}

/** The same as a table of Markdown, for `docs/benchmarks.md`. */
export function markdown(suite: string, all: readonly Measured[]): string {
  const lines = [
    '| Suite | Case | Value | Unit | Floor | Ratio to it | Goal, reached, met |',
    '|---|---|---|---|---|---|---|',
  ]
  const row = (...cells: readonly string[]): void => void lines.push(`| ${cells.join(' | ')} |`)
  for (const measured of all) {
    const { name, value, unit, ratioToRaw } = measured
    const goals = measured.goals.map(goalText).join('; ')
    const floor = ratioToRaw === undefined ? '' : measured.rawName
    const ratio = ratioToRaw === undefined ? '' : figure(ratioToRaw)
    row(suite, name, figure(value), unit, floor, ratio, goals)
    for (const [also, each] of Object.entries(measured.also)) {
      row('', `${name}: ${also}`, figure(each), '', '', '', '')
    }
  }
  return `${lines.join('\n')}\n`
}

function goalText({ text, actual, met }: MeasuredGoal): string {
  if (actual === undefined) return `${text}: not measured here`
  return `${text}: ${figure(actual)}, ${met === true ? 'yes' : 'no'}`
}

function columnWidths(rows: readonly (readonly string[])[]): readonly number[] {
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

function roundedAll(figures: Readonly<Record<string, number>>): Record<string, number> {
  return Object.fromEntries(Object.entries(figures).map(([name, each]) => [name, rounded(each)]))
}

function rounded(value: number): number {
  return Number(value.toPrecision(4))
}
