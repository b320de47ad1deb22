import type { JSX } from 'preact'
import type { ShownEntry, TimelinePage } from '../src/entity/timeline/text.ts'
import { usePolled } from './api.ts'
import { Card, Problem, withFields } from './parts.tsx'

type Filter = Readonly<Record<string, string>>

function linkTo(filter: Filter): string {
  return `#timeline?${new URLSearchParams(filter).toString()}`
}

export function entityLink(type: string, id: string): string {
  return linkTo({ type, id, effects: 'true' })
}

/** `search` is the part of the address after `#timeline?`. */
export function Timeline({
  search,
  types,
}: {
  search: string
  types: readonly string[]
}): JSX.Element {
  const { type = '', id = '', flow } = Object.fromEntries(new URLSearchParams(search))
  const show = withFields((fields) => {
    const chosen = { type: fields['type'], id: fields['entity'] }
    const filter = Object.entries(chosen).filter(([, value]) => value) as [string, string][]
    location.hash = linkTo({ ...Object.fromEntries(filter), effects: 'true' })
  })
  const subject = [type, id].filter(Boolean).join(' / ')
  const title = flow
    ? `The flow of #${flow}`
    : subject
      ? `${subject}, and what it caused`
      : 'All entities'
  return (
    <Card title="Timeline">
      <form key={search} onSubmit={show}>
        <label>
          Type
          <select name="type">
            {['', ...types].map((name) => (
              <option value={name} selected={name === type}>
                {name || 'All'}
              </option>
            ))}
          </select>
        </label>
        <label>
          Id
          <input name="entity" defaultValue={id} />
        </label>
        <button>Show</button>
      </form>
      <h3>
        {title} {(flow ?? subject) && <a href="#timeline">Show all</a>}
      </h3>
      <Entries search={search} chosen={Number(flow)} />
    </Card>
  )
}

export function Entries({
  search,
  chosen,
  version,
}: {
  search: string
  chosen?: number
  version?: unknown
}): JSX.Element {
  const { value, error } = usePolled<TimelinePage>(`timeline?${search}`, 1_000, version)
  if (value === undefined) return <Problem error={error} />
  const { entries, count, dropped } = value
  return (
    <>
      <Problem error={error} />
      <p class="muted">
        {count === 0
          ? 'Nothing has run yet. Calls, sends, reminders and tasks appear here.'
          : `${entries.length < count ? `The latest ${entries.length} of ` : ''}${count} entries, newest first.`}
        {dropped > 0 && ` The timeline is bounded, and has dropped ${dropped} entries.`}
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
              {[...entries].reverse().map((entry) => (
                <Row key={entry.seq} entry={entry} isChosen={entry.seq === chosen} />
              ))}
            </tbody>
          </table>
        </div>
      )}
    </>
  )
}

function Row({ entry, isChosen }: { entry: ShownEntry; isChosen: boolean }): JSX.Element {
  const { seq, at, node, kind, type, id, name, args, caller, attempt, causedBy, caused } = entry
  const time = `${new Date(at).toTimeString().slice(0, 8)}.${String(at % 1_000).padStart(3, '0')}`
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
    <tr aria-current={isChosen}>
      <td>
        <Flow seq={seq} />
      </td>
      <td>{time}</td>
      <td>
        <a href={entityLink(type, id)}>
          {type} / {id}
        </a>
      </td>
      <td>
        <span class="kind">{kind}</span>{' '}
        <code>
          <b>{name}</b>({args})
        </code>
        {attempt > 1 && <span class="muted"> attempt {attempt}</span>}
        {caller && <div class="muted">as {caller}</div>}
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
          <div class="muted">{effect}</div>
        ))}
      </td>
      <td>
        {node}
        {entry.durationMs !== undefined && <div class="muted">{entry.durationMs} ms</div>}
      </td>
    </tr>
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

const STATUS = {
  running: 'Running',
  failed: 'Failed',
  interrupted: 'Interrupted',
  unconfirmed: 'The write is unconfirmed',
  repeated: 'Not run again; this is the reply of an earlier attempt',
}
