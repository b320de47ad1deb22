import type { JSX } from 'preact'
import { type KeyReport, problemOf, verdictOf } from '../src/client/actor-reports.ts'
import { KEYS_MAX, type NodeAnswer } from '../src/client/node-reports.ts'
import { asJson, usePolled } from './api.ts'
import { differingEntries } from './differing-entries.ts'
import { Card, Choices, Missing, Problem, Table } from './parts.tsx'
import { select, selected } from './selection.ts'

export function Keys(): JSX.Element {
  const search = selected('search') ?? ''
  const name = selected('key')
  const { value: nodes, error } = usePolled<NodeAnswer<string[]>[]>(
    `keys?search=${encodeURIComponent(search)}`,
    2_000,
    undefined,
    (all) => all.every(({ answer }) => answer !== undefined),
  )
  const names = [...new Set(nodes?.flatMap(({ answer }) => answer ?? []))].sort()
  return (
    <>
      <Card title="Replicated keys">
        <label>
          Name contains
          <input
            value={search}
            onInput={(event) => select({ search: event.currentTarget.value }, { isTyping: true })}
          />
        </label>
        <p class="muted">
          {names.length >= KEYS_MAX
            ? `The first ${KEYS_MAX} keys; narrow the search for others.`
            : nodes && `Keys: ${names.length}`}
        </p>
        <Problem error={error} />
        <Missing problems={nodes?.filter(({ answer }) => !answer).map(problemOf)} />
        <Choices names={names} chosen={name} onChoose={(key) => select({ key })} />
      </Card>
      {name === undefined ? (
        <Card title="Replicas">
          <p class="muted">Choose a key to see its value on each node.</p>
        </Card>
      ) : (
        <Replicas name={name} />
      )}
    </>
  )
}

function Replicas({ name }: { name: string }): JSX.Element {
  const {
    value: latest,
    error,
    pauseMs = 0,
  } = usePolled<KeyReport>(`data?key=${encodeURIComponent(name)}`, 1_000, undefined, ({ nodes }) =>
    nodes.every(({ problem }) => problem === undefined),
  )
  const report = error ? undefined : latest
  const rows = (report?.nodes ?? []).map(({ node, value, problem }) => [
    node,
    <pre tabIndex={0}>{value === null ? (problem ?? '(no value)') : asJson(value)}</pre>,
  ])
  return (
    <Card title={name}>
      <Problem error={error} />
      {report && (
        <p class={report.agree ? 'notice agree' : 'notice'} role="status">
          {verdictOf(report)}
        </p>
      )}
      {report?.agree === false && <Differences report={report} />}
      {pauseMs > 2_000 && (
        <p class="muted">
          Reading this key is costly, so it refreshes every {Math.round(pauseMs / 1_000)} s.
        </p>
      )}
      <Table head={['Node', 'Value']} rows={rows} empty={error ? '' : 'Loading…'} />
    </Card>
  )
}

function Differences({ report }: { report: KeyReport }): JSX.Element | null {
  const nodes = report.nodes.filter(({ problem }) => problem === undefined)
  if (nodes.some(({ value }) => typeof value === 'string' && value.endsWith('… (truncated)')))
    return <p class="muted">The value is too large to compare entry by entry.</p>
  const entries = differingEntries(nodes.map(({ value }) => value))
  if (entries.length === 0) return null
  const rows = entries
    .slice(0, DIFFERENCES_MAX)
    .map(({ name, texts }) => [
      <mark>{name}</mark>,
      ...texts.map((text) =>
        text === undefined ? <span class="failed">missing</span> : <code>{text}</code>,
      ),
    ])
  return (
    <div class="differences" role="group" aria-label="Entries that differ">
      <h3>
        Entries that differ{' '}
        <span class="muted">
          {rows.length < entries.length && `first ${rows.length} of `}
          {entries.length}
        </span>
      </h3>
      <Table head={['Entry', ...nodes.map(({ node }) => node)]} rows={rows} empty="" />
      <h3>Whole values</h3>
    </div>
  )
}

const DIFFERENCES_MAX = 100
