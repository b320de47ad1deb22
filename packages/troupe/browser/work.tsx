import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { RepairClient } from '../src/client/repair-client.ts'
import type { Unreadable, WorkItem } from '../src/client/repair-reports.ts'
import { api, type ApiError, errorText, type Polled, timeText } from './api.ts'
import { Card, Problem, Table } from './parts.tsx'

const SHOWN = 100

interface Stuck {
  readonly work: readonly WorkItem[]
  readonly unreadable: readonly Unreadable[]
  readonly hasMore: boolean
}

export function StuckWork(): JSX.Element {
  const [outcome, setOutcome] = useState({ text: '' })
  const { value: stuck, error } = useStuck(outcome)
  const change = async (action: 'retry' | 'drop', item: WorkItem): Promise<void> => {
    const label = `${item.kind} ${item.name} of ${item.type} / ${item.id}`
    if (action === 'drop' && !confirm(`Drop the ${label}? It will not be attempted again.`)) return
    setOutcome({ text: 'Waiting for the entity…' })
    try {
      const { isApplied } = await new RepairClient(api()).change(action, item)
      const done = action === 'drop' ? 'was dropped. Its node has logged what it held' : 'runs now'
      setOutcome({ text: `The ${label} ${isApplied ? done : 'is no longer stored'}.` })
    } catch (failure) {
      setOutcome({ text: errorText(failure as ApiError) })
    }
  }
  const rowOf = (item: WorkItem) => [
    `${item.type} / ${item.id}`,
    item.kind === 'send'
      ? `send ${item.name} to ${item.key}`
      : `${item.kind} ${item.name} ${item.key}`,
    item.attempts,
    item.status === 'failed' ? 'none left' : (item.status ?? timeText(item.dueAt)),
    item.lastError,
    <div class="row" key={item.workId}>
      <button onClick={() => void change('retry', item)}>Retry</button>
      <button onClick={() => void change('drop', item)}>Drop</button>
    </div>,
  ]
  return (
    <>
      <Card title="Stuck work">
        <p class="muted">
          Reminders, sends and tasks whose last attempt failed. They stay until they succeed or are
          dropped, and later sends to the same target wait.
        </p>
        <Problem error={error} />
        {stuck && (
          <Table
            head={['Entity', 'Work', 'Attempts', 'Next attempt', 'Last error', 'Actions']}
            rows={stuck.work.map(rowOf)}
            empty="No reminder, send or task is failing."
          />
        )}
        {stuck?.hasMore && (
          <p class="muted">There is more. troupe work --failing lists all of it.</p>
        )}
        <pre role="status">{outcome.text}</pre>
      </Card>
      {stuck && stuck.unreadable.length > 0 && (
        <Card title="Unreadable records">
          <p class="muted">Their work cannot be listed. Look at them with troupe inspect --raw.</p>
          <Table
            head={['Entity', 'Reason']}
            rows={stuck.unreadable.map(({ type, id, reason }) => [`${type} / ${id}`, reason])}
            empty=""
          />
        </Card>
      )}
    </>
  )
}

/**
 * Polls for failing reminders, sends and tasks. Polls less often if reads are slow, and at once when `version` changes.
 */
function useStuck(version: unknown): Polled<Stuck> {
  const [state, setState] = useState<Polled<Stuck>>({})
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const poll = async (): Promise<void> => {
      const startedAt = performance.now()
      try {
        setState({ value: await readStuck(signal) })
      } catch (error) {
        if (signal.aborted) return
        setState(({ value }) => ({ value, error: error as ApiError }))
      }
      setTimeout(() => void poll(), Math.max(2_000, 10 * (performance.now() - startedAt)))
    }
    void poll()
    return () => controller.abort()
  }, [version])
  return state
}

async function readStuck(signal: AbortSignal): Promise<Stuck> {
  const work: WorkItem[] = []
  const unreadable: Unreadable[] = []
  const hasMore = (): boolean => Math.max(work.length, unreadable.length) > SHOWN
  for await (const page of new RepairClient(api()).work({ isFailing: true }, signal)) {
    work.push(...page.work)
    unreadable.push(...page.unreadable)
    if (hasMore()) break
  }
  // Sort by id, because the store's order changes with each attempt and rows would jump.
  const order = ({ type, id, workId }: WorkItem): string => `${type} ${id} ${workId}`
  work.sort((a, b) => order(a).localeCompare(order(b)))
  return { work: work.slice(0, SHOWN), unreadable: unreadable.slice(0, SHOWN), hasMore: hasMore() }
}
