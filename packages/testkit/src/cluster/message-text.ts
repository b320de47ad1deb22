/** Formats recorded messages for failure reports and diagrams. */
import { reasonOf } from '@troupe/actor/spi'
import { messageText, type TracedMessage } from '@troupe/actor/spi'

export interface Entry {
  readonly at: number
  /** The position among all messages and writes. */
  readonly order: number
  readonly traced: TracedMessage
}

export const LAST_MESSAGES = 'last messages, oldest first:'

/** Formats the latest entries, limiting repeats so that periodic messages do not displace the rest. */
export function lastLines(entries: readonly Entry[], now: number): string[] {
  const recent = entries.slice(-SEARCHED_MAX)
  const counts = new Map<string, number>()
  const isRare = ({ traced: { flow, type, outcome } }: Entry): boolean => {
    const kind = `${flow} ${type} ${outcome}`
    counts.set(kind, (counts.get(kind) ?? 0) + 1)
    return (counts.get(kind) as number) <= REPEATS_MAX
  }
  const shown =
    recent.length <= LINES_MAX
      ? recent
      : recent.reverse().filter(isRare).slice(0, LINES_MAX).reverse()
  const lines = shown.map(({ at, traced }) => oneLine(`${ago(at, now)}  ${lineOf(traced)}`))
  const omitted = entries.length - shown.length
  return omitted === 0
    ? lines
    : [`(${omitted} older or repeated ones are left out; messages() has them)`, ...lines]
}

export function lineOf(traced: TracedMessage): string {
  // A runtime timer sends retries, so the original caller is often unknown.
  const from = traced.sender?.name ?? (traced.call?.isRetry ? '(retry)' : OUTSIDE)
  return `${from} → ${traced.to} on ${traced.node}: ${labelOf(traced, 300)}`
}

/** Describes a message, such as `Charged from bank/b`. */
export function nameOf({ type, sender }: TracedMessage): string {
  return sender === undefined ? type : `${type} from ${sender.name}`
}

export function ago(at: number, now: number): string {
  return `${((now - at) / 1_000).toFixed(3)} s ago`
}

/** Renders a Mermaid diagram with one column per actor, grouped by node. */
export function sequenceDiagram(entries: readonly Entry[]): string {
  const columns: { readonly name: string; readonly node: string }[] = []
  const columnOf = (name: string, node: string): string => {
    const index = columns.findIndex((each) => each.name === name && each.node === node)
    return `p${index < 0 ? columns.push({ name, node }) - 1 : index}`
  }
  // The node of some senders is known only from the messages that they have received.
  const homes = new Map(entries.map(({ traced }) => [traced.to, traced.node]))
  const arrows = entries.map(({ traced }) => {
    const { name = OUTSIDE, node = '' } = traced.sender ?? {}
    const from = columnOf(name, node || (homes.get(name) ?? ''))
    const arrow = traced.outcome === 'Handled' ? '->>' : '-x'
    return `  ${from}${arrow}${columnOf(traced.to, traced.node)}: ${escaped(labelOf(traced, 80))}`
  })
  const heads = [...new Set(columns.map(({ node }) => node))].sort().flatMap((node) => {
    const lines = columns.flatMap((each, i) =>
      each.node === node ? `  participant p${i} as ${escaped(each.name)}` : [],
    )
    return node === ''
      ? lines
      : [`  box node ${escaped(node)}`, ...lines.map((line) => `  ${line}`), '  end']
  })
  return ['sequenceDiagram', ...heads, ...arrows].join('\n')
}

function labelOf({ type, message, outcome, problem }: TracedMessage, lengthMax: number): string {
  const text = `${type} ${messageText(message, lengthMax)}`.trim()
  if (outcome === 'Handled') return text
  return `${text} [${outcome}${problem === undefined ? '' : `: ${reasonOf(problem).slice(0, lengthMax)}`}]`
}

export function oneLine(text: string): string {
  return text.replaceAll(/[\p{Cc}\u2028\u2029]+/gu, ' ')
}

/** Escapes Mermaid syntax and markup, such as `;` to `#59;`. */
function escaped(text: string): string {
  return oneLine(text).replaceAll(
    /[#;<>&%$`]|(?<=^(?:no)?wrap):/gi,
    (char) => `#${char.charCodeAt(0)};`,
  )
}

const OUTSIDE = '(outside)'
const LINES_MAX = 30
const REPEATS_MAX = 3
const SEARCHED_MAX = 2_000
