import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import {
  type ActorInspection,
  type ActorsReport,
  CHILD_COLUMNS,
  childCountText,
  childRows,
  storedText,
  timerText,
} from '../src/client/actor-reports.ts'
import { usePolled } from './api.ts'
import { MessageForm } from './message-form.tsx'
import { Card, Choices, Problem, Table } from './parts.tsx'

export function Actors({ isDev }: { isDev: boolean }): JSX.Element {
  const [chosen, setChosen] = useState<string>()
  const { value, error } = usePolled<ActorsReport>('actors', 1_000)
  const groups = value?.groups.filter(({ kind }) => kind !== 'entity') ?? []
  const kinds = new Map(groups.map(({ name, kind }) => [name, kind]))
  const rows = Array.from(kinds, ([name, kind]) => [
    <Choices names={[name]} chosen={chosen} onChoose={setChosen} />,
    kind,
    groups
      .filter((each) => each.name === name && each.count > 0)
      .map(({ node, count }) => (kind === 'sharded' ? `${node} (${count})` : node))
      .join(', ') || 'no node',
  ])
  const Details = kinds.get(chosen ?? '') === 'sharded' ? ShardedType : Actor
  return (
    <>
      <Card title="Running actors">
        <Problem error={error} />
        <Table
          head={['Name', 'Kind', 'Runs on']}
          rows={rows}
          empty={value ? 'None.' : 'Loading…'}
        />
        <p class="problem">{value?.problems.join('. ')}</p>
      </Card>
      <Card title={chosen ?? 'Actor'}>
        {chosen === undefined ? (
          <p class="muted">
            Choose a name to see mailboxes, timers, children and stored state. That starts no actor.
          </p>
        ) : (
          <Details key={chosen} name={chosen} isDev={isDev} />
        )}
      </Card>
    </>
  )
}

function ShardedType({ name, isDev }: { name: string; isDev: boolean }): JSX.Element {
  const [id, setId] = useState('')
  return (
    <>
      <label>
        Id
        <input value={id} onInput={(event) => setId(event.currentTarget.value)} />
      </label>
      {id && <Actor name={name} id={id} isDev={isDev} />}
      <RunningIds name={name} chosen={id} onChoose={setId} />
    </>
  )
}

export function RunningIds({
  name,
  ...choice
}: {
  name: string
  chosen: string | undefined
  onChoose: (id: string) => void
}): JSX.Element {
  const { value } = usePolled<ActorsReport>(`actors?name=${encodeURIComponent(name)}`, 2_000)
  const all = value?.groups.flatMap(({ ids = [] }) => ids).sort() ?? []
  return (
    <>
      <p class="muted">
        {all.length > 50 ? 'The first 50 running ids' : `Running ids: ${all.length}`}
      </p>
      <Choices names={all.slice(0, 50)} {...choice} />
    </>
  )
}

/** Shows an actor, and a form for a message to it. Only a sharded actor has an `id`. */
export function Actor({
  name,
  id,
  isDev,
}: {
  name: string
  id?: string
  isDev: boolean
}): JSX.Element {
  return (
    <>
      <Instances path={`actors?${new URLSearchParams({ name, ...(id && { id }) }).toString()}`} />
      <h3>Send a message</h3>
      {isDev ? (
        <MessageForm target={id ? `${name}/${id}` : name} />
      ) : (
        <p class="muted">
          Actors do not validate messages, so you can send one only under <code>troupe dev</code>,
          at its App URL.
        </p>
      )}
    </>
  )
}

function Instances({ path }: { path: string }): JSX.Element {
  const { value, error } = usePolled<ActorsReport>(path, 1_000)
  if (error) return <Problem error={error} />
  const actors = (value?.groups ?? []).flatMap(({ actor }) => actor ?? [])
  const rows = actors.map(({ node, activity, mailboxSize, stashSize, timers }) => [
    node,
    activity,
    mailboxSize,
    stashSize,
    timers.map((timer) => <div>{timerText(timer)}</div>),
  ])
  const head = ['Node', 'Activity', 'Mailbox', 'Stash', 'Timers']
  return (
    <>
      <Table head={head} rows={rows} empty={value ? 'Not running.' : 'Loading…'} />
      {actors.map(
        (actor) =>
          actor.state !== undefined && (
            <>
              <h3>
                State <span class="muted">on {actor.node}</span>
              </h3>
              <pre tabIndex={0} aria-label="State">
                {storedText(actor)}
              </pre>
            </>
          ),
      )}
      {actors.map((actor) => actor.childCount !== 0 && <Children key={actor.node} actor={actor} />)}
    </>
  )
}

function Children({ actor }: { actor: ActorInspection }): JSX.Element {
  return (
    <div class="children" role="group" aria-label={`Children on ${actor.node}`}>
      <h3>
        Children{' '}
        <span class="muted">
          on {actor.node}: {childCountText(actor)}
        </span>
      </h3>
      <Table head={CHILD_COLUMNS} rows={childRows(actor)} empty="" />
    </div>
  )
}
