import type { JSX } from 'preact'
import { type ClusterReport, hotEntities } from '../src/client/node-reports.ts'
import { Card, Table } from './parts.tsx'

export function Load({ cluster: { nodes } }: { cluster: ClusterReport }): JSX.Element {
  const { busiest, longestQueues } = hotEntities(nodes)
  const rowsOf = (entities: typeof busiest): (string | JSX.Element)[][] =>
    entities.map(({ type, id, node, callsPerSecond, waitingCalls }) => [
      <code>{`${type}/${id}`}</code>,
      node,
      callsPerSecond.toLocaleString('en'),
      waitingCalls.toLocaleString('en'),
    ])
  const budgets = nodes.flatMap(({ name, answer }) => {
    const { load } = answer ?? {}
    if (load === undefined) return []
    return [
      [name, percent(load.memoryUse), percent(load.waitingUse), load.shed.toLocaleString('en')],
    ]
  })
  return (
    <>
      <Card title="Busiest entities">
        <Table head={HEAD} rows={rowsOf(busiest)} empty="No entity() calls in the last seconds." />
      </Card>
      <Card title="Longest queues">
        <Table
          head={HEAD}
          rows={rowsOf(longestQueues)}
          empty="No entity() call is waiting. The Actors page shows mailboxes."
        />
      </Card>
      <Card title="Use of the budget">
        <Table
          head={['Node', 'Entity memory', 'Waiting calls', 'Refused or dropped']}
          rows={budgets}
          empty="No node has reported."
        />
      </Card>
    </>
  )
}

function percent(share: number): string {
  return `${Math.round(100 * share)} %`
}

const HEAD = ['Entity', 'Node', 'Calls/s', 'Waiting']
