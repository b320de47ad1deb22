import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { MessageReport } from '../src/client/node-reports.ts'
import type { ShownEntry, TimelinePage } from '../src/entity/timeline/text.ts'
import { timeText, usePolled } from './api.ts'
import { FlowDiagram } from './flow.tsx'
import { FlowSearch, type FoundFlow } from './flow-search.tsx'
import { Card, Problem, withFields } from './parts.tsx'

type Filter = Readonly<Record<string, string>>

export function linkTo(filter: Filter): string {
  return `#timeline?${new URLSearchParams(filter).toString()}`
}

export function entityLink(type: string, id: string): string {
  return linkTo({ type, id, effects: 'true' })
}

export function Timeline({
  search,
  kinds,
}: {
  search: string
  kinds: readonly MessageReport[]
}): JSX.Element {
  const {
    type = '',
    id = '',
    name = '',
    failures,
    dropped,
    effects,
    flow,
    open,
  } = Object.fromEntries(new URLSearchParams(search))
  const [found, setFound] = useState<FoundFlow>()
  const showFound = (result: FoundFlow): void => {
    setFound(result)
    location.replace(linkTo({ flow: String(result.seq) }))
  }
  const show = withFields(({ entity, ...fields }) => {
    const chosen = { ...fields, id: entity, effects: fields['name'] ? '' : 'true' }
    location.hash = linkTo(
      Object.fromEntries(Object.entries(chosen).filter(([, value]) => value)) as Filter,
    )
  })
  const subject = [type, id, name].filter(Boolean).join(' / ')
  const title = flow
    ? `The flow of #${flow}`
    : dropped
      ? `Dead letters with the reason ${dropped}`
      : subject
        ? `${subject}${effects ? ', and what it caused' : ''}`
        : 'All entities and actors'
  const choices = (part: 'type' | 'name'): string[] =>
    [...new Set(kinds.map((each) => each[part]))].sort()
  return (
    <Card title="Timeline">
      <form key={search} onSubmit={show}>
        <Select label="Type" name="type" initial={type} choices={choices('type')} />
        <label>
          Id
          <input name="entity" defaultValue={id} />
        </label>
        <Select label="Method or message" name="name" initial={name} choices={choices('name')} />
        <label class="check">
          <input
            type="checkbox"
            name="failures"
            value="true"
            defaultChecked={failures === 'true'}
            onChange={(event) => event.currentTarget.form?.requestSubmit()}
          />
          Only failures
        </label>
        <button>Show</button>
      </form>
      <h3>
        {title} {(flow ?? dropped ?? subject) && <a href="#timeline">Show all</a>}
      </h3>
      {dropped && (
        <p class="muted">The timeline leaves out messages to the runtime's own actors.</p>
      )}
      {open ? (
        <FlowSearch search={search} names={open.split(',')} onFound={showFound} />
      ) : (
        <Entries
          key={`entries ${search}`}
          search={`${search}&actors=true${flow ? '&last=1000' : ''}`}
          chosen={flow ? Number(flow) : undefined}
          initial={found?.seq === Number(flow) ? found.page : undefined}
        />
      )}
    </Card>
  )
}

function Select({
  label,
  name,
  initial,
  choices,
}: {
  label: string
  name: string
  initial: string
  choices: readonly string[]
}): JSX.Element {
  const [value, setValue] = useState(initial)
  return (
    <label>
      {label}
      <select name={name} value={value} onChange={(event) => setValue(event.currentTarget.value)}>
        {Array.from(new Set(['', ...choices, value]), (each) => (
          <option key={each} value={each}>
            {each || 'All'}
          </option>
        ))}
      </select>
    </label>
  )
}

export function Entries({
  search,
  chosen,
  initial,
  version,
}: {
  search: string
  chosen?: number | undefined
  initial?: TimelinePage | undefined
  version?: unknown
}): JSX.Element {
  const { value: latest, error } = usePolled<TimelinePage>(`timeline?${search}`, 1_000, version)
  const [isFrozen, setFrozen] = useState(false)
  const shown = useRef(initial)
  // Keep the previous result if the timeline has since dropped entries of the displayed flow.
  const hasShrunk = chosen !== undefined && (latest?.count ?? 0) < (shown.current?.count ?? 0)
  if (!isFrozen && !hasShrunk) shown.current = latest
  if (shown.current === undefined) return <Problem error={error} />
  const { entries, count, dropped } = shown.current
  return (
    <>
      <Problem error={error} />
      {chosen !== undefined && count > 0 && <FlowDiagram entries={entries} chosen={chosen} />}
      <p class="muted">
        <button aria-pressed={isFrozen} onClick={() => setFrozen(!isFrozen)}>
          {isFrozen ? 'Resume updates' : 'Stop updates'}
        </button>{' '}
        {count === 0
          ? 'No entries. Calls, sends, reminders, tasks, messages and replicated writes appear here.'
          : `${entries.length < count ? `${entries.length} of ` : ''}${count} ${count === 1 ? 'entry' : 'entries, newest first'}.`}
        {entries.length < count && ' Older and frequent ones are left out.'}
        {count > 0 && chosen === undefined && ' Choose a number to draw its flow.'}
        {dropped > 0 && ` The timeline is bounded, and no longer keeps ${dropped} older entries.`}
      </p>
      {count > 0 && (
        <div class="scroll">
          <table class="entries">
            <thead>
              <tr>
                {['Entry', 'Time', 'Entity', 'What ran', 'Changes', 'Node'].map((name) => (
                  <th scope="col">{name}</th>
                ))}
              </tr>
            </thead>
            <tbody>
              {Array.from(grouped(entries, chosen !== undefined), ([key, group]) => (
                <Rows key={key} group={group} chosen={chosen} />
              ))}
            </tbody>
          </table>
        </div>
      )}
    </>
  )
}

/**
 * Groups entries for the table, newest first. In a flow, many writes with the same cause, level, node and outcome form
 * one group. Each other entry is a group of its own.
 */
function grouped(entries: readonly ShownEntry[], isFlow: boolean): Map<unknown, ShownEntry[]> {
  const keyOf = ({ seq, kind, causedBy, name, node, status, errorText }: ShownEntry): unknown =>
    isFlow && kind === 'write' ? [causedBy, name, node, status, errorText].join('\0') : seq
  const sizes = new Map<unknown, number>()
  for (const key of entries.map(keyOf)) sizes.set(key, (sizes.get(key) ?? 0) + 1)
  const groups = new Map<unknown, ShownEntry[]>()
  for (const entry of entries.toReversed()) {
    const key = (sizes.get(keyOf(entry)) ?? 0) > UNFOLDED_WRITES_MAX ? keyOf(entry) : entry.seq
    groups.set(key, [...(groups.get(key) ?? []), entry])
  }
  return groups
}

/** Shows a single entry as its row, and a group of writes as a summary row that expands. */
function Rows({
  group,
  chosen,
}: {
  group: readonly ShownEntry[]
  chosen: number | undefined
}): JSX.Element {
  const [isOpen, setOpen] = useState(false)
  const rows = group.map((each) => (
    <Row key={each.seq} entry={each} isChosen={each.seq === chosen} />
  ))
  if (group.length === 1) return <>{rows}</>
  const oldest = group.at(-1) as ShownEntry
  const hidden = isOpen ? [] : group.map(({ seq }) => seq)
  const peers = group.flatMap(({ acknowledgements = [] }) => [
    ...new Set(acknowledgements.map(({ node }) => node)),
  ])
  const durations = group.flatMap(({ durationMs }) => durationMs ?? [])
  return (
    <>
      <tr data-entries={hidden.join(' ')} aria-current={hidden.some((seq) => seq === chosen)}>
        <td>
          <button aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {isOpen ? 'Collapse' : 'Expand'}
          </button>
        </td>
        <td>{timeText(oldest.at)}</td>
        <td>{oldest.type}</td>
        <td>
          <span class="kind">write</span>{' '}
          <code>
            <b>
              {group.length} × {oldest.name}
            </b>
          </code>
          {oldest.from && <div class="muted">from {oldest.from.name}</div>}
          <Outcome entry={oldest} />
          {oldest.causedBy !== undefined && (
            <div class="muted">
              caused by <Flow seq={oldest.causedBy} />
            </div>
          )}
        </td>
        <td>
          {[...new Set(peers)].sort().map((peer) => (
            <div class="muted">
              {peers.filter((each) => each === peer).length} acknowledged by {peer}
            </div>
          ))}
        </td>
        <td>
          {oldest.node}
          {durations.length > 0 && <div class="muted">up to {Math.max(...durations)} ms</div>}
        </td>
      </tr>
      {isOpen && rows}
    </>
  )
}

function Row({ entry, isChosen }: { entry: ShownEntry; isChosen: boolean }): JSX.Element {
  const { seq, at, node, kind, type, id, name, args, caller, attempt, causedBy, caused } = entry
  const time = timeText(at)
  if (kind === 'node')
    return (
      <tr class="event">
        <td />
        <td>{time}</td>
        <td colSpan={4}>
          {node} {name}
        </td>
      </tr>
    )
  return (
    <tr data-entries={seq} aria-current={isChosen}>
      <td>
        <Flow seq={seq} />
      </td>
      <td>{time}</td>
      <td>
        <a href={entityLink(type, id)}>{id === '' ? type : `${type} / ${id}`}</a>
      </td>
      <td>
        <span class="kind">{kind}</span>{' '}
        <code>
          <b>{name}</b>
          {kind === 'message' || kind === 'write' ? <MessageText text={args} /> : `(${args})`}
        </code>
        {attempt > 1 && <span class="muted"> attempt {attempt}</span>}
        {caller && <div class="muted">as {caller}</div>}
        {entry.from && <div class="muted">from {entry.from.name}</div>}
        <Outcome entry={entry} />
        {(causedBy !== undefined || caused.length > 0) && (
          <div class="muted">
            {causedBy !== undefined && (
              <>
                caused by <Flow seq={causedBy} />
                {caused.length > 0 && ', '}
              </>
            )}
            {caused.length > 0 && 'led to '}
            {caused.slice(0, 10).map((each) => (
              <>
                <Flow seq={each} />{' '}
              </>
            ))}
            {caused.length > 10 && `and ${caused.length - 10} more`}
          </div>
        )}
      </td>
      <td>
        {entry.changes.map((change) => (
          <div>
            <code>{change}</code>
          </div>
        ))}
        {entry.effects.map((effect) => (
          <div class="muted">
            {effect.replace(REMINDER_TIME, (iso) => timeText(Date.parse(iso)))}
          </div>
        ))}
        {entry.writes !== undefined && (
          <div>
            leads to {entry.writes} replicated {entry.writes === 1 ? 'write' : 'writes'}
          </div>
        )}
        {entry.acknowledgements?.map((each) => (
          <div class="muted">
            acknowledged by {each.node} after {each.afterMs} ms
          </div>
        ))}
      </td>
      <td>
        {node}
        {entry.durationMs !== undefined && <div class="muted">{entry.durationMs} ms</div>}
      </td>
    </tr>
  )
}

function MessageText({ text }: { text: string }): JSX.Element {
  const [isOpen, setOpen] = useState(text.length <= 140)
  return (
    <>
      {' '}
      {isOpen ? text : `${text.slice(0, 90)}… `}
      {!isOpen && (
        <button class="kind" onClick={() => setOpen(true)}>
          More
        </button>
      )}
    </>
  )
}

function Flow({ seq }: { seq: number }): JSX.Element {
  return (
    <a href={linkTo({ flow: String(seq) })} title="Show its causes and effects">
      #{seq}
    </a>
  )
}

function Outcome({
  entry: { status, result, error, errorText },
}: {
  entry: ShownEntry
}): JSX.Element {
  return (
    <>
      {result !== undefined && (
        <div>
          <code>→ {result}</code>
        </div>
      )}
      {status !== 'done' && (
        <div class={status}>
          {STATUS[status]}
          {errorText && `: ${errorText}`}
        </div>
      )}
      {error?.stack && (
        <details>
          <summary>Stack</summary>
          <pre>{error.stack}</pre>
        </details>
      )}
    </>
  )
}

const UNFOLDED_WRITES_MAX = 5
const REMINDER_TIME = /(?<=^remind .* at )\S+Z$/
const STATUS = {
  running: 'Running',
  failed: 'Failed',
  interrupted: 'Interrupted',
  unconfirmed: 'The write is unconfirmed',
  repeated: 'Not run again; this is the reply of an earlier attempt',
}
