import type { JSX } from 'preact'
import type { DataSamples } from '../src/entity/data/samples.ts'
import { timeText } from './api.ts'
import { Table } from './parts.tsx'

export function EntityData({ collections = [], streams = [] }: DataSamples): JSX.Element {
  return (
    <>
      {collections.map(({ name, rows, hasMore }) => (
        <>
          <h3>
            Collection {name}{' '}
            <span class="muted">
              {hasMore ? `first ${rows.length} rows` : `${rows.length} rows`}
            </span>
          </h3>
          <Table
            head={['Key', 'Value']}
            rows={rows.map(({ key, json }) => [key, <code>{json}</code>])}
            empty="No rows."
          />
        </>
      ))}
      {streams.map(({ name, trimmed, last, entries }) => (
        <>
          <h3>
            Stream {name}{' '}
            <span class="muted">{last > trimmed && `entries ${trimmed + 1} to ${last}`}</span>
          </h3>
          <Table
            head={['Seq', 'Appended', 'Entry']}
            rows={entries.map(({ seq, at, json }) => [seq, timeText(at), <code>{json}</code>])}
            empty="No entries."
          />
        </>
      ))}
    </>
  )
}
