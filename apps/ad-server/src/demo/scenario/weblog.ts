import { isbot } from 'isbot'
import { urlFault } from '../../catalog/identifier.ts'
import type { RowTally } from './row-tally.ts'
import { got, readTable, type Row, TIME_FORM, TIME_NAMES, timeOf } from './table.ts'

export interface Weblog {
  /** The pages, most viewed first. */
  readonly pages: readonly PageViews[]
  /** All views in recorded order, as indexes into `pages`. */
  readonly visits: readonly number[]
}

export interface PageViews {
  readonly path: string
  readonly views: number
}

/**
 * Reads a log with the columns `time visitor method path status bytes agent`. With a header row, only `time` and `path`
 * are required. Keeps human page views, and counts other rows as refused, by reason.
 */
export function readWeblog(text: string, tally: RowTally): Weblog {
  const views = new Map<string, number>()
  const paths: string[] = []
  const rows = readTable(text, COLUMNS, tally)
  if (rows.length > 0 && !rows.some(({ cells }) => cells.at(-1)))
    tally.problems.push(
      `${tally.file}: the column "agent" is missing or empty, so bots count as visitors`,
    )
  for (const row of rows) {
    const path = pageOf(row, tally)
    if (path === undefined) continue
    if (!views.has(path) && views.size >= PAGES_MAX) {
      tally.refuse(`more than ${PAGES_MAX} different pages`)
      continue
    }
    tally.use()
    views.set(path, (views.get(path) ?? 0) + 1)
    paths.push(path)
  }
  const pages = [...views]
    .map(([path, count]) => ({ path, views: count }))
    .sort((a, b) => b.views - a.views || (a.path < b.path ? -1 : 1))
  const places = new Map(pages.map(({ path }, place) => [path, place]))
  return { pages, visits: paths.map((path) => places.get(path) ?? 0) }
}

function pageOf({ line, cells }: Row, tally: RowTally): string | undefined {
  const [time = '', , method = 'GET', url = '', code = '200', , agent = 'browser'] = cells
  const path = url.replace(/^https?:\/\/[^/?#]+\/?/i, '/').replace(/[?#].*/s, '')
  const status = Number(code)
  if (timeOf(time) === undefined) return tally.malformed(line, 'no time', got(time, TIME_FORM))
  if (urlFault(path) !== undefined)
    return tally.malformed(line, 'no path', got(url, 'a path such as /news/'))
  if (!(status >= 100 && status < 1_000))
    return tally.malformed(line, 'no status', got(code, 'an HTTP status such as 200'))
  if (!/^[a-z-]+$/i.test(method))
    return tally.malformed(line, 'no method', got(method, 'an HTTP method such as GET'))
  if (method.toUpperCase() !== 'GET') return tally.refuse('not a GET')
  if (status !== 200 && status !== 304) return tally.refuse('no page was shown (status)')
  if (OTHER_FILE.test(path)) return tally.refuse('not a page (image, style, download)')
  if (isBot(agent)) return tally.refuse('a bot, not a visitor')
  return path
}

/**
 * Detects bots by user agent. Anonymized logs replace the user agent with a label such as `browser`. The `isbot`
 * library would flag such labels, so they are checked against a few keywords instead.
 */
function isBot(agent: string): boolean {
  return /^[a-z -]*$/i.test(agent) ? /bot|crawl|spider|curl|wget/i.test(agent) : isbot(agent)
}

const OTHER_FILE = /\.(?!x?html?$|php$|aspx?$|jsp$)[a-z0-9]{1,6}$/i
const COLUMNS = [
  { names: ['time', ...TIME_NAMES] },
  { names: ['visitor'], isOptional: true },
  { names: ['method', 'requestmethod', 'httpmethod', 'verb'], isOptional: true },
  { names: ['path', 'url', 'uri', 'requesturi', 'page'] },
  { names: ['status', 'statuscode', 'httpstatus'], isOptional: true },
  { names: ['bytes'], isOptional: true },
  { names: ['agent', 'useragent', 'httpuseragent', 'ua'], isOptional: true },
]
/** Limits the number of pages, since each page adds three ad slots to every node's index. */
const PAGES_MAX = 10_000
