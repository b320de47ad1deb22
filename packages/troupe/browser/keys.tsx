import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { NodeAnswer } from '../src/client/node-reports.ts'
import { usePolled } from './api.ts'
import { Card, Choices, Problem, Table } from './parts.tsx'

export function Keys(): JSX.Element {
  const [search, setSearch] = useState('')
  const [name, setName] = useState<string>()
  const { value: nodes = [], error } = usePolled<NodeAnswer<string[]>[]>(
    `keys?search=${encodeURIComponent(search)}`,
    2_000,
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
          {names.length >= 200
            ? 'The first 200 keys; narrow the search for others.'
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
  const { value: nodes = [], error } = usePolled<NodeAnswer<string>[]>(
    `keys?name=${encodeURIComponent(name)}`,
    1_000,
  )
  const rows = nodes.map((node) => [
    node.name,
    <pre tabIndex={0}>{node.answer ?? `No reply: the node is ${node.state}.`}</pre>,
  ])
  return (
    <Card title={name}>
      <Problem error={error} />
      <Table head={['Node', 'Value']} rows={rows} empty="Loading…" />
    </Card>
  )
}
