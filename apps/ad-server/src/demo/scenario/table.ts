import { parse } from 'csv-parse/sync'
import { AdServerError } from '../../errors.ts'
import type { RowTally } from './row-tally.ts'

export interface Column {
  /** Accepted headers, in lower case and without punctuation, the preferred one first. */
  readonly names: readonly string[]
  readonly isOptional?: boolean
}

export interface Row {
  readonly line: number
  /** The cells in requested column order; undefined for a missing optional column. */
  readonly cells: readonly (string | undefined)[]
}

/**
 * Parses delimited text, as exported by spreadsheets and databases. The header row, which may follow title rows,
 * determines the delimiter and the column order. Without a header, columns are taken by position.
 */
export function readTable(text: string, columns: readonly Column[], tally: RowTally): Row[] {
  const lines = text.replace(/^\uFEFF/, '').split(/\r?\n/)
  if (text.trim() === '') return []
  const { start, delimiter, header, positions } = layoutOf(lines, columns, tally.file)
  const rows: Row[] = []
  const needed = Math.max(...positions) + 1
  for (const [offset, cells] of recordsOf(lines.slice(start), delimiter)) {
    const line = start + offset
    if (cells.every((cell) => /^[-+]*$/.test(cell)) || cells.join() === header.join()) continue
    if (cells.length < needed || cells.slice(header.length).some(Boolean))
      tally.malformed(
        line,
        `not ${header.length} columns`,
        got(cells.join(delimiter), header.join(delimiter)),
      )
    else rows.push({ line, cells: positions.map((at) => cells[at]) })
  }
  return rows
}

function layoutOf(lines: readonly string[], columns: readonly Column[], file: string) {
  const tries = lines.slice(0, 50).flatMap((text, at) =>
    ['\t', ';', ',', '|'].map((delimiter) => ({
      at,
      delimiter,
      cells: recordsOf([text], delimiter)[0]?.[1] ?? [],
    })),
  )
  const first = tries.find(
    ({ cells }) => cells.length === columns.length && timeOf(cells[0] ?? '') !== undefined,
  )
  for (const { at, delimiter, cells } of tries) {
    const found = cells.map((cell) => cell.toLowerCase().replaceAll(/\(.*\)|\[.*\]|[^a-z]/g, ''))
    const matches = columns.map(({ names }) =>
      found.includes(names[0] as string)
        ? found.filter((name) => name === names[0])
        : found.filter((name) => names.includes(name)),
    )
    if (columns.some(({ isOptional }, i) => !isOptional && matches[i]?.length === 0)) continue
    const unclear = matches.findIndex((names) => names.length > 1)
    if (unclear >= 0)
      throw unreadable(
        file,
        at + 1,
        `the columns ${matches[unclear]?.join(' and ')} are ambiguous; expected exactly one named ${columns[unclear]?.names[0]}`,
      )
    return {
      start: at + 1,
      delimiter,
      header: cells,
      positions: matches.map(([name]) => found.indexOf(name as string)),
    }
  }
  const header = columns.map(({ names }) => names[0] as string)
  if (first === undefined)
    throw unreadable(
      file,
      1,
      got(
        lines[0] ?? '',
        `a header with the columns ${header.join(', ')}, separated by commas, semicolons or tabs`,
      ),
    )
  return { start: 0, delimiter: first.delimiter, header, positions: header.map((_, i) => i) }
}

function recordsOf(lines: readonly string[], delimiter: string): [line: number, cells: string[]][] {
  const options = {
    delimiter,
    relax_column_count: true,
    relax_quotes: true,
    ltrim: delimiter !== '\t',
    info: true,
  }
  try {
    const records = parse(lines.join('\n'), options) as unknown as {
      info: { lines: number }
      record: string[]
    }[]
    return records.map(({ info, record }) => [
      info.lines,
      record.map((cell) => cell.trim().replace(/^"(.*)"$/, '$1')),
    ])
  } catch {
    // Fall back to parsing line by line, so that an unclosed quote affects only its own line.
    return lines.map((line, i) => [
      i + 1,
      lines.length > 1 ? (recordsOf([line], delimiter)[0]?.[1] ?? []) : line.split(delimiter),
    ])
  }
}

export const TIME_NAMES = ['timestamp', 'time', 'datetime', 'date', 'ts', 'hour']
export const TIME_FORM = 'a time such as 2024-01-31 13:00:00 or 2024-01-31T13:00:00+02:00'

/**
 * Parses common timestamp formats, such as ISO 8601, PostgreSQL, access log and Unix time. Assumes UTC unless there is
 * an offset.
 */
export function timeOf(text: string): number | undefined {
  if (/^1\d{9}(\d{3})?$/.test(text)) return Number(text.padEnd(13, '0'))
  const iso = text
    .replace(
      /^\[?(\d\d?)[/ -]([a-z]{3})[/ -](\d{4})[: ](.*?)\]?$/i,
      (_, day, month: string, year, rest) =>
        `${year}-${MONTHS.indexOf(month.toLowerCase()) + 1}-${day} ${rest}`,
    )
    .replace(/^(\d\d?)\.(\d\d?)\.(\d{4})/, '$3-$2-$1')
  const match =
    /^((?:19|20)\d\d)[-/](\d\d?)[-/](\d\d?)(?:[ T]+(\d\d?):([0-5]\d)(?::([0-5]\d)(?:[.,]\d+)?)? ?(?:Z|UTC|GMT)?(?:([+-])([01]\d):?([0-5]\d)?)?)?$/i.exec(
      iso,
    )
  if (match === null) return undefined
  const field = (i: number): number => Number(match[i] ?? 0)
  const date = new Date(Date.UTC(field(1), field(2) - 1, field(3), field(4), field(5), field(6)))
  // Reject invalid dates, such as 30 February, which `Date.UTC` rolls over.
  if (date.getUTCMonth() + 1 !== field(2) || date.getUTCDate() !== field(3)) return undefined
  return date.getTime() - (match[7] === '-' ? -1 : 1) * (60 * field(8) + field(9)) * 60_000
}

/**
 * Returns a parser for a column's numbers, inferring the decimal mark from all rows. The parser returns NaN for
 * anything but a number >= 0. With `isCount`, values of any size may stand side by side, which is not so for prices.
 */
export function numberReader(
  rows: readonly Row[],
  column: number,
  file: string,
  isCount: boolean,
): (text: string) => number {
  const texts = rows.map(({ cells }) => cells[column] ?? '')
  const readable = (read: typeof withPoint): number =>
    texts.filter((text) => read(text) >= 0).length
  const lead = readable(withPoint) - readable(withComma)
  // Beside a price of 950, or any plain count but 0, the point in 1.050 may be a thousands separator. Without such a
  // count, the two readings differ by one factor, which `readVolume` divides out.
  const isGrouped = texts.some((text) =>
    isCount ? withPoint(text) > 0 && withPoint(text) === withComma(text) : /^\d{3}$/.test(text),
  )
  const unclear = texts.findIndex(
    (text) => (isGrouped || text.includes(',')) && Math.abs(withPoint(text) - withComma(text)) > 0,
  )
  if (lead === 0 && unclear >= 0)
    throw unreadable(
      file,
      rows[unclear]?.line ?? 1,
      `the number ${texts[unclear]} is ambiguous; remove the thousands separators, or give a fraction four decimals`,
    )
  return lead >= 0 ? withPoint : withComma
}

function withPoint(text: string): number {
  const bare = text.replace(/^(\$|USD|\+)\s*|\s*(\$|USD)$/, '')
  const isNumber = /^(?=\.?\d)(\d*|[1-9]\d{0,2}([,'’\s]\d{3})+)(\.\d*)?(e[+-]?\d+)?$/i.test(bare)
  return isNumber ? Number(bare.replaceAll(/[,'’\s]/g, '')) : NaN
}

function withComma(text: string): number {
  return withPoint(text.replaceAll(/[.,]/g, (mark) => (mark === '.' ? ',' : '.')))
}

export function got(text: string, expected: string): string {
  return `got ${JSON.stringify(text.slice(0, 60))}, expected ${expected}`
}

function unreadable(file: string, line: number, problem: string): AdServerError {
  return new AdServerError('REPLAY_UNREADABLE', `${file}:${line}: ${problem}`)
}

const MONTHS = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')
