import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { type KeyReport, verdictOf } from '../src/client/actor-reports.ts'
import { KEYS_MAX, type NodeAnswer } from '../src/client/node-reports.ts'
import { asJson, usePolled } from './api.ts'
import { Card, Choices, Problem, Table } from './parts.tsx'

export function Keys(): JSX.Element {
  const [search, setSearch] = useState('')
  const [name, setName] = useState<string>()
  const { value: nodes = [], error } = usePolled<NodeAnswer<string[]>[]>(
    `keys?search=${encodeURIComponent(search)}`,
    2_000,
    undefined,
    (all) => all.every(({ answer }) => answer !== undefined),
  )
  const names = [...new Set(nodes.flatMap(({ answer }) => answer ?? []))].sort()
  return (
    <>
      <Card title="Replicated keys">
        <label>
          Name contains
          <input value={search} onInput={(event) => setSearch(event.currentTarget.value)} />
        </label>
        <p class="muted">
          {names.length >= KEYS_MAX
            ? `The first ${KEYS_MAX} keys; narrow the search for others.`
            : `Keys: ${names.length}`}
        </p>
        <Problem error={error} />
        <Choices names={names} chosen={name} onChoose={setName} />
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
      {pauseMs > 2_000 && (
        <p class="muted">
          Reading this key is costly, so it refreshes every {Math.round(pauseMs / 1_000)} s.
        </p>
      )}
      <Table head={['Node', 'Value']} rows={rows} empty={error ? '' : 'Loading…'} />
    </Card>
  )
}
