import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { RepairClient } from '../src/client/repair-client.ts'
import type { Unreadable, WorkItem } from '../src/client/repair-reports.ts'
import { api, type ApiError, LATE, LATE_MS, type Polled, timeText } from './api.ts'
import { ShownOutcome, useOutcome } from './outcome.tsx'
import { Card, Problem, Table } from './parts.tsx'
import { linkTo } from './timeline.tsx'

const SHOWN = 100

interface Stuck {
  readonly work: readonly WorkItem[]
  readonly unreadable: readonly Unreadable[]
  readonly hasMore: boolean
}

export function StuckWork({ hasTimeline }: { hasTimeline: boolean }): JSX.Element {
  const [outcome, run] = useOutcome()
  const { value: stuck, error } = useStuck(outcome)
  const change = (action: 'retry' | 'drop', item: WorkItem): void => {
    const label = `${item.kind} ${item.name} of ${item.type} / ${item.id}`
    if (action === 'drop' && !confirm(`Drop the ${label}? It will not be attempted again.`)) return
    run(`${action} ${item.workId}`, 'Waiting for the entity…', async () => {
      const { isApplied } = await new RepairClient(api()).change(action, item)
      const done =
        action === 'drop'
          ? 'was dropped. Its node has logged what it held'
          : 'runs now. If it fails again, it stays in this list'
      return { text: `The ${label} ${isApplied ? done : 'is no longer stored'}.` }
    })
  }
  const rowOf = (item: WorkItem) => [
    <a href={`#entities?${new URLSearchParams({ type: item.type, id: item.id }).toString()}`}>
      {item.type} / {item.id}
    </a>,
    <>
      {item.kind} {item.name} {item.kind === 'send' && 'to '}
      {item.key}
      {item.args && (
        <div>
          <code>{item.args}</code>
        </div>
      )}
    </>,
    item.attempts,
    item.status === 'failed' ? 'none left' : (item.status ?? timeText(item.dueAt)),
    <>
      {item.lastError}
      {hasTimeline && (
        <div>
          <a href={attemptsLink(item)}>Show in the timeline</a>
        </div>
      )}
    </>,
    <div class="row" key={item.workId}>
      <button onClick={() => change('retry', item)}>Retry</button>
      <button onClick={() => change('drop', item)}>Drop</button>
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
        <ShownOutcome {...outcome} />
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

/** Links to the work's attempts. Those of a send are entries of its target. */
function attemptsLink({ kind, type, id, name, key }: WorkItem): string {
  if (kind !== 'send') return linkTo({ type, id, name })
  const slash = key.indexOf('/')
  return linkTo({ type: key.slice(0, slash), id: key.slice(slash + 1), name })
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
      const late = setTimeout(() => setState((old) => ({ error: LATE, ...old })), LATE_MS)
      try {
        setState({ value: await readStuck(signal) })
      } catch (error) {
        if (signal.aborted) return
        setState({ error: error as ApiError })
      } finally {
        clearTimeout(late)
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
