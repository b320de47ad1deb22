import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { Inspection, PendingTask, PendingWork } from '../src/entity/inspection.ts'
import { entityPath } from '../src/client/http-client.ts'
import type { IndexReport, TypeReport } from '../src/client/node-reports.ts'
import { decode } from '../src/values.ts'
import { Actor, type DevNodes, RunningIds } from './actors.tsx'
import { api, asJson, timeText, usePolled, useWrites } from './api.ts'
import { EntityData } from './entity-data.tsx'
import { aboutToSend, ShownOutcome, useOutcome } from './outcome.tsx'
import { Card, Choices, Problem, Table, withFields } from './parts.tsx'
import { select, selected, selection } from './selection.ts'
import { entityLink, Entries } from './timeline.tsx'

const PAGE = 15

export function Entities({
  types,
  indexes,
  devNodes,
}: {
  devNodes: DevNodes
  types: readonly TypeReport[]
  indexes: readonly IndexReport[]
}): JSX.Element {
  const name = selected('type')
  const tag = selected('tag') ?? ''
  const type = types.find((each) => each.name === name) ?? types.find(isStored) ?? types[0]
  if (type === undefined)
    return (
      <Card title="Entities">
        <p class="muted">
          This app has no stored entities or sharded actors. See <a href="#actors">its actors</a>.
        </p>
      </Card>
    )
  const isUnknown = name !== undefined && name !== type.name
  const id = isUnknown ? undefined : selected('id')
  const setId = (chosen: string | undefined): void => select({ type: type.name, id: chosen })
  return (
    <>
      <Card title="Entities">
        {isUnknown && <p class="problem">This app has no type {name}.</p>}
        <div class="row">
          <label>
            Type
            <select
              value={type.name}
              onChange={(event) =>
                select({ type: event.currentTarget.value, id: undefined, after: undefined })
              }
            >
              {types.map((each) => (
                <option value={each.name}>
                  {each.name}
                  {isStored(each) && ' (stored)'}
                </option>
              ))}
            </select>
          </label>
          {isStored(type) && (
            <label>
              Tag
              <input
                value={tag}
                onInput={(event) =>
                  select({ tag: event.currentTarget.value, after: undefined }, { isTyping: true })
                }
              />
            </label>
          )}
        </div>
        <form onSubmit={withFields((fields) => setId(fields['entity']))}>
          <label>
            Id
            <input name="entity" required />
          </label>
          <button>Open</button>
        </form>
        {indexes
          .filter((index) => index.type === type.name && !index.isComplete)
          .map((index) => (
            <p class="problem">
              Index {index.name} is incomplete{index.problem && `: ${index.problem}`}
            </p>
          ))}
        {isStored(type) ? (
          <Ids
            key={`${type.name} ${tag}`}
            type={type.name}
            tag={tag}
            chosen={id}
            onChoose={setId}
          />
        ) : (
          <RunningIds name={type.name} chosen={id} onChoose={setId} />
        )}
      </Card>
      {id === undefined ? (
        <Card title={isStored(type) ? 'Stored entity' : 'Sharded actor'}>
          <p class="muted">
            {isStored(type)
              ? 'Choose an entity, or open any id to call its methods.'
              : 'Choose a running actor, or open any id. That starts no actor.'}
          </p>
        </Card>
      ) : isStored(type) ? (
        <Entity
          key={`${type.name}/${id}`}
          type={type}
          id={id}
          hasTimeline={devNodes !== undefined}
        />
      ) : (
        <ShardedActor key={`${type.name}/${id}`} name={type.name} id={id} devNodes={devNodes} />
      )}
    </>
  )
}

function isStored({ methods }: TypeReport): boolean {
  return methods !== undefined
}

function ShardedActor(actor: { name: string; id: string; devNodes: DevNodes }): JSX.Element {
  // Take the focus, so that keyboard users need not tab through the list of ids.
  const details = useRef<HTMLDivElement>(null)
  useEffect(() => details.current?.focus(), [])
  return (
    <Card title={`${actor.name} / ${actor.id}`}>
      <div tabIndex={-1} role="group" aria-label="Sharded actor" ref={details}>
        <Actor {...actor} />
      </div>
    </Card>
  )
}

function Ids({
  type,
  tag,
  ...choice
}: {
  type: string
  tag: string
  chosen: string | undefined
  onChoose: (id: string) => void
}): JSX.Element {
  const cursors = selection().getAll('after')
  const query = new URLSearchParams({
    limit: `${PAGE + 1}`,
    after: cursors.at(-1) ?? '',
    ...(tag && { tag }),
  })
  const { value: ids, error } = usePolled<string[]>(`entities/${type}?${query.toString()}`, 2_000)
  const next = ids !== undefined && ids.length > PAGE ? ids[PAGE - 1] : undefined
  // The buttons use `aria-disabled`, because `disabled` would drop the keyboard focus while a page loads.
  return (
    <>
      <p class="row">
        <button
          aria-disabled={cursors.length === 0}
          onClick={() => select({ after: cursors.slice(0, -1) })}
        >
          Previous
        </button>
        <button
          aria-disabled={next === undefined}
          onClick={() => next && select({ after: [...cursors, next] })}
        >
          Next
        </button>
        <span class="muted">
          {ids?.length === 0 ? 'No stored entities.' : `Page ${cursors.length + 1}`}
        </span>
      </p>
      <Problem error={error} />
      <Choices names={ids?.slice(0, PAGE) ?? []} {...choice} />
    </>
  )
}

function Entity({
  type,
  id,
  hasTimeline,
}: {
  type: TypeReport
  id: string
  hasTimeline: boolean
}): JSX.Element {
  const [outcome, run] = useOutcome()
  const version = `${String(useWrites(type.name, id))} ${outcome.text}`
  const { value: entity, error } = usePolled<Inspection>(entityPath(type.name, id), 1_000, version)
  // Focus the state display, so that keyboard users need not tab through the list of entity ids.
  const state = useRef<HTMLPreElement>(null)
  const hasLoaded = useRef(false)
  hasLoaded.current ||= entity !== undefined
  useEffect(() => state.current?.focus(), [hasLoaded.current])
  const call = withFields(({ method = '', args = '' }) =>
    run(`${method} ${args}`, 'Calling…', async () => {
      const values = decode(args.trim() || '[]')
      if (!Array.isArray(values))
        throw new TypeError('the arguments must be a JSON array, such as [500]')
      const sent = hasTimeline
        ? await aboutToSend({ type: type.name, id, name: method })
        : undefined
      const result = await api().call({ type: type.name, id, method, args: values })
      return { text: `Result: ${asJson(result)}`, sent }
    }),
  )
  return (
    <Card title={`${type.name} / ${id}`}>
      <Problem error={error} />
      {entity && (
        <>
          <h3>
            State{' '}
            <span class="muted">
              on {entity.node}, {entity.isStored ? `${entity.stateBytes} bytes` : 'not stored yet'}
            </span>
          </h3>
          <pre tabIndex={0} aria-label="State" ref={state}>
            {'state' in entity ? asJson(entity.state) : 'Too large to show.'}
          </pre>
          {entity.indexes && (
            <>
              <h3>Indexes</h3>
              <Table
                head={['Index', 'Entry']}
                rows={entity.indexes.map(({ name, parts, error }) => [
                  name,
                  error ?? (parts ? <code>{asJson(parts)}</code> : 'none'),
                ])}
                empty="No indexes."
              />
            </>
          )}
          <EntityData {...entity} />
          <h3>Reminders ({entity.reminderCount})</h3>
          <Table
            head={['Reminder', 'Key', 'Due', 'Failures']}
            rows={entity.reminders.map(pendingRow)}
            empty="None scheduled."
          />
          <h3>Outbox ({entity.outboxCount})</h3>
          <Table
            head={['Method', 'Target', 'Due', 'Failures']}
            rows={entity.outbox.map(pendingRow)}
            empty="No undelivered sends."
          />
          {entity.tasks && (
            <>
              <h3>Tasks ({entity.taskCount})</h3>
              <Table
                head={['Task', 'Key', 'Status', 'Failures']}
                rows={entity.tasks.map(taskRow)}
                empty="No tasks."
              />
            </>
          )}
        </>
      )}
      <h3>Call a method</h3>
      <form onSubmit={call}>
        <label>
          Method
          <select name="method">
            {type.methods?.map(({ name }) => (
              <option>{name}</option>
            ))}
          </select>
        </label>
        <label>
          Arguments (JSON array)
          <input name="args" placeholder="[]" />
        </label>
        <button>Call</button>
      </form>
      <ShownOutcome {...outcome} />
      {hasTimeline && (
        <>
          <h3>
            Timeline <a href={entityLink(type.name, id)}>Show what it caused</a>
          </h3>
          <Entries
            search={new URLSearchParams({ type: type.name, id, last: '20' }).toString()}
            version={version}
          />
        </>
      )}
    </Card>
  )
}

function taskRow(task: PendingTask): string[] {
  const [name = '', key = '', time, failures = ''] = pendingRow(task)
  const status = {
    waiting: `due ${time}`,
    running: `attempt ${task.attempt}, running since ${time}`,
    failed: 'no attempts left',
  }
  return [name, key, status[task.status], failures]
}

function pendingRow({ name, key, dueAt, everyMs, failures, lastError }: PendingWork): string[] {
  const due = dueAt === 0 ? 'now' : timeText(dueAt)
  return [
    name,
    key,
    everyMs ? `${due}, every ${everyMs / 1e3} s` : due,
    failures ? `${failures}: ${lastError}` : '0',
  ]
}
