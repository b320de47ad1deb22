import type { JSX } from 'preact'
import type { ShownEntry } from '../src/entity/timeline/text.ts'

interface Column {
  readonly name: string
  readonly node: string
}

interface Arrow {
  readonly entry: ShownEntry
  readonly from: Column
  readonly to: Column
  readonly label: string
  readonly isReply?: boolean
}

/**
 * Draws a flow (a timeline entry's causes and effects) as a sequence diagram, with a column per actor, grouped by node.
 */
export function FlowDiagram({
  entries,
  chosen,
}: {
  entries: readonly ShownEntry[]
  chosen: number
}): JSX.Element {
  const arrows = folded(arrowsOf(entries))
  const all = arrows.flatMap(({ from, to }) => [from, to])
  const columns = [...new Map(all.map((each) => [keyOf(each), each])).values()].sort((a, b) =>
    a.node.localeCompare(b.node, 'en', { numeric: true }),
  )
  const placeOf = (column: Column): number =>
    columns.findIndex((each) => keyOf(each) === keyOf(column))
  const nodes = [...new Set(columns.map(({ node }) => node))]
  // Each actor's column spans two grid columns, so that arrows can begin and end at its center.
  const grid = { gridTemplateColumns: `repeat(${2 * columns.length}, minmax(44px, 130px))` }
  return (
    <div class="flow" role="figure" aria-label="Sequence diagram" tabIndex={0} style={grid}>
      {nodes.map((node) => (
        <b
          class="host"
          style={{
            gridRow: '1',
            gridColumn: `span ${2 * columns.filter((each) => each.node === node).length}`,
          }}
        >
          {node}
        </b>
      ))}
      {columns.map(({ name }, i) => (
        <>
          <span class="actor" title={name} style={{ gridArea: `2 / ${2 * i + 1} / 3 / span 2` }}>
            {(name.length > 60 ? `${name.slice(0, 60)}…` : name).split(/(?<=[/|])/).map((part) => (
              <>
                {part}
                <wbr />
              </>
            ))}
          </span>
          <i style={{ gridArea: `3 / ${2 * i + 2} / span ${arrows.length}` }} />
        </>
      ))}
      {arrows.map(({ entry, from, to, label, isReply }, row) => {
        const [start, end] = [placeOf(from), placeOf(to)]
        const direction = start === end ? 'own' : start < end ? 'right' : 'left'
        const span = Math.max(2 * Math.abs(end - start), 1)
        return (
          <button
            class={`arrow ${direction} ${isReply ? 'reply' : entry.status}`}
            aria-current={entry.seq === chosen && !isReply}
            title={`#${entry.seq} ${from.name} → ${to.name}: ${entry.name} ${entry.args}`}
            style={{
              gridArea: `${row + 3} / ${2 * Math.min(start, end) + 2} / auto / span ${span}`,
            }}
            onClick={() =>
              document.querySelector(`[data-entries~="${entry.seq}"]`)?.scrollIntoView()
            }
          >
            <span>{label}</span>
          </button>
        )
      })}
    </div>
  )
}

function arrowsOf(entries: readonly ShownEntry[]): Arrow[] {
  const bySeq = new Map(entries.map((entry) => [entry.seq, entry]))
  // Maps each actor to its node, for timeline entries that name a sender but not its node.
  const homes = new Map(entries.map(columnOf).map(({ name, node }) => [name, node]))
  return entries.flatMap((entry): Arrow[] => {
    const { kind, name, id, errorText, acknowledgements = [] } = entry
    if (kind === 'node') return []
    const cause = bySeq.get(entry.causedBy ?? 0)
    const to = columnOf(entry)
    const isOwn = kind === 'reminder' || kind === 'task' || kind === 'load'
    const sender =
      entry.from ?? (cause ? columnOf(cause) : isOwn ? to : { name: '(outside)', node: '' })
    const from = { name: sender.name, node: sender.node || (homes.get(sender.name) ?? '') }
    const text = kind === 'message' ? name : kind === 'write' ? `${name} ${id}` : `${kind} ${name}`
    const replies = acknowledgements.map(({ node, afterMs }) => ({
      entry,
      from: { name: to.name, node },
      to,
      label: `acknowledged, ${afterMs} ms`,
      isReply: true,
    }))
    return [
      { entry, from, to, label: errorText ? `${text}: ${errorText.slice(0, 80)}` : text },
      ...replies,
    ]
  })
}

/**
 * Shrinks an oversized diagram by merging similar arrows. If there are too many columns, entities with the same type
 * and node also share one column.
 */
function folded(arrows: readonly Arrow[]): readonly Arrow[] {
  const columns = new Map(
    arrows.flatMap(({ from, to }) => [from, to]).map((each) => [keyOf(each), each]),
  )
  if (columns.size <= COLUMNS_MAX && arrows.length <= ARROWS_MAX) return arrows
  const familyOf = ({ name, node }: Column): string => `${node} ${name.split('/')[0]}`
  const sizes = new Map<string, number>()
  for (const each of columns.values())
    sizes.set(familyOf(each), (sizes.get(familyOf(each)) ?? 0) + 1)
  const fold = (column: Column): Column => {
    const size = columns.size > COLUMNS_MAX ? (sizes.get(familyOf(column)) as number) : 1
    return size === 1 ? column : { ...column, name: `${size} × ${column.name.split('/')[0]}` }
  }
  const groups = new Map<string, Arrow[]>()
  for (const arrow of arrows) {
    const [from, to] = [fold(arrow.from), fold(arrow.to)]
    const { name, status, errorText } = arrow.entry
    // The writer's type keeps acknowledgements below the writes that they belong to.
    const writer = arrow.isReply && arrow.entry.from?.name.split('/')[0]
    const key = [keyOf(from), keyOf(to), writer, name, status, errorText].join('\0')
    groups.set(key, [...(groups.get(key) ?? []), { ...arrow, from, to }])
  }
  return Array.from(groups.values(), (group) => {
    const first = group[0] as Arrow
    const label = first.isReply
      ? 'acknowledged'
      : first.entry.kind === 'write'
        ? first.entry.name
        : first.label
    return group.length === 1 ? first : { ...first, label: `${group.length} × ${label}` }
  })
}

function columnOf({ kind, type, id, node }: ShownEntry): Column {
  return { name: kind === 'write' || id === '' ? type : `${type}/${id}`, node }
}

function keyOf({ node, name }: Column): string {
  return `${node} ${name}`
}

const COLUMNS_MAX = 12
const ARROWS_MAX = 40
