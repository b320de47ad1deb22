import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import {
  type ActorGroup,
  type ActorInspection,
  type ActorsReport,
  CHILD_COLUMNS,
  childCountText,
  childRows,
  storedText,
  timerText,
} from '../src/client/actor-reports.ts'
import { timeText, usePolled } from './api.ts'
import { MessageForm } from './message-form.tsx'
import { Card, Choices, Missing, Problem, Table } from './parts.tsx'
import { select, selected } from './selection.ts'

/** The names of the nodes under `troupe dev`, and undefined under `troupe start`. */
export type DevNodes = readonly string[] | undefined

export function Actors({ devNodes }: { devNodes: DevNodes }): JSX.Element {
  const chosen = selected('name')
  const { value, error } = usePolled<ActorsReport>('actors', 1_000)
  const groups = value?.groups.filter(({ kind }) => kind !== 'entity') ?? []
  const kinds = new Map(groups.map(({ name, kind }) => [name, kind]))
  const rows = Array.from(kinds, ([name, kind]) => [
    <Choices names={[name]} chosen={chosen} onChoose={() => select({ name, id: undefined })} />,
    kind,
    groups
      .filter((each) => each.name === name && each.count > 0)
      .map(({ node, count }) => (kind === 'sharded' ? `${node} (${count})` : node))
      .join(', ') || (value?.problems.length ? 'no node that replies' : 'no node'),
    <span class="failed">
      {latestFailures(groups.filter((each) => each.name === name))
        .slice(0, 1)
        .map(({ at, error: text }) => `${timeText(at)} ${text.slice(0, 100)}`)}
    </span>,
  ])
  // Keep the kind while the list is missing, so that the form keeps its text.
  const known = useRef(new Map<string | undefined, string>()).current
  for (const [name, kind] of kinds) known.set(name, kind)
  const Details = known.get(chosen) === 'sharded' ? ShardedType : Actor
  return (
    <>
      <Card title="Running actors">
        <Problem error={error} />
        <Table
          head={['Name', 'Kind', 'Runs on', 'Last failure']}
          rows={rows}
          empty={value ? 'None.' : error ? '' : 'Loading…'}
        />
        <Missing problems={value?.problems} />
      </Card>
      <Card title={chosen ?? 'Actor'}>
        {chosen === undefined ? (
          <p class="muted">
            Choose a name to see mailboxes, timers, children and stored state. That starts no actor.
          </p>
        ) : (
          (value || known.has(chosen)) && <Details key={chosen} name={chosen} devNodes={devNodes} />
        )}
      </Card>
    </>
  )
}

function ShardedType({ name, devNodes }: { name: string; devNodes: DevNodes }): JSX.Element {
  const id = selected('id') ?? ''
  return (
    <>
      <label>
        Id
        <input
          value={id}
          onInput={(event) => select({ id: event.currentTarget.value }, { isTyping: true })}
        />
      </label>
      {id && <Actor key={id} name={name} id={id} devNodes={devNodes} />}
      <RunningIds name={name} chosen={id} onChoose={(each) => select({ id: each })} />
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
  const { value, error } = usePolled<ActorsReport>(`actors?name=${encodeURIComponent(name)}`, 2_000)
  if (value === undefined) return <Problem error={error} />
  const all = value.groups.flatMap(({ ids = [] }) => ids).sort()
  return (
    <>
      <Problem error={error} />
      <Missing problems={value.problems} />
      <p class="muted">
        {all.length > 50 ? 'The first 50 running ids' : `Running ids: ${all.length}`}
      </p>
      <Choices names={all.slice(0, 50)} {...choice} />
      {choice.chosen ? null : <Failures groups={value.groups} />}
    </>
  )
}

/** Shows an actor, and a form for a message to it. Only a sharded actor has an `id`. */
export function Actor({
  name,
  id,
  devNodes,
}: {
  name: string
  id?: string
  devNodes: DevNodes
}): JSX.Element {
  return (
    <>
      <Instances path={`actors?${new URLSearchParams({ name, ...(id && { id }) }).toString()}`} />
      <h3>Send a message</h3>
      {devNodes ? (
        <MessageForm name={name} id={id} nodes={devNodes} />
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
  if (value === undefined) return <p class="muted">Loading…</p>
  // Silent nodes are irrelevant to a sharded actor whose node has replied.
  const problems = value.groups.some(({ isHost }) => isHost) ? [] : value.problems
  const actors = value.groups.flatMap(({ actor }) => actor ?? [])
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
      <Table
        head={head}
        rows={rows}
        empty={problems.length > 0 ? 'It may run on a node that does not reply.' : 'Not running.'}
      />
      <Missing problems={problems} />
      <Failures groups={value.groups} />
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

function Failures({ groups }: { groups: readonly ActorGroup[] }): JSX.Element | null {
  const rows = latestFailures(groups).map(({ name, node, restarts, at, messageType, error }) => [
    name,
    node,
    restarts,
    <span class="failed">
      {timeText(at)} {messageType}: {error}
    </span>,
  ])
  if (rows.length === 0) return null
  return (
    <>
      <h3>Failures</h3>
      <Table head={['Actor', 'Node', 'Restarts', 'Last error']} rows={rows} empty="" />
    </>
  )
}

function latestFailures(
  groups: readonly ActorGroup[],
): (NonNullable<ActorGroup['failures']>[number] & { readonly node: string })[] {
  return groups
    .flatMap(({ node, failures = [] }) => failures.map((each) => ({ ...each, node })))
    .sort((a, b) => b.at - a.at)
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
