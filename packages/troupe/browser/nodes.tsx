import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import {
  type ClusterReport,
  DELAY_MS_MAX,
  type Fault,
  type NodeAnswer,
  type NodeReport,
} from '../src/client/node-reports.ts'
import { api, type ApiError, useOnce } from './api.ts'
import { Card, Problem, Table } from './parts.tsx'

type Node = NodeAnswer<NodeReport>

export function Nodes({ cluster: { nodes, isDev } }: { cluster: ClusterReport }): JSX.Element {
  const [error, setError] = useState<ApiError>()
  const once = useOnce()
  const types = [
    ...new Set(nodes.flatMap(({ answer }) => answer?.types.map(({ name }) => name) ?? [])),
  ]
  const inject = (path: string, node: string | undefined): void => {
    const url = `nodes/${path}${node ? `node=${encodeURIComponent(node)}` : ''}`
    once(url, () => {
      setError(undefined)
      return api().request(url, { method: 'POST' }).catch(setError)
    })
  }
  const button = (fault: Fault | 'hold', node?: string, label: string = fault): JSX.Element => {
    const path = fault === 'hold' ? 'isolate?hold=true&' : `${fault}?`
    return (
      <button
        class="fault"
        aria-label={node && `${fault} ${node}`}
        onClick={() => inject(path, node)}
      >
        {label}
      </button>
    )
  }
  const hasRoles = nodes.some(({ answer }) => answer?.roles)
  const rows = nodes.map((node) => {
    const { name, state, isIsolated, isCutFromStore, delayMs, answer } = node
    const faults = (
      <div class="row faults">
        {button(state === 'down' ? 'restart' : 'kill', name)}
        {state !== 'down' && button(state === 'paused' ? 'resume' : 'pause', name)}
        {!isIsolated && button('isolate', name)}
        {state === 'up' && !isIsolated && button('hold', name)}
        {!isCutFromStore && button('cut-store', name, 'Cut store')}
        <select
          aria-label={`slow ${name}`}
          value={DELAYS_MS.find((ms) => ms === delayMs) ?? ''}
          onChange={({ currentTarget }) => inject(`slow?delay=${currentTarget.value}&`, name)}
        >
          <option value="" disabled>
            Slow
          </option>
          {DELAYS_MS.map((ms) => (
            <option value={ms}>{ms} ms</option>
          ))}
        </select>
        {(isIsolated || isCutFromStore || delayMs) && button('heal', name)}
      </div>
    )
    return [
      <span title={answer && `${answer.address}, pid ${answer.pid}`}>{name}</span>,
      [
        stateOf(node),
        node.isHeld && 'held',
        isCutFromStore && 'cut from the store',
        delayMs && `slow ${delayMs}\u00a0ms`,
        answer?.isLeader && 'leader',
        answer?.storeProblem && `store: ${answer.storeProblem}`,
      ]
        .filter(Boolean)
        .join(', '),
      ...(hasRoles ? [answer?.roles?.join(', ')] : []),
      answer?.types.reduce((sum, { shards }) => sum + shards.length, 0),
      answer?.types.reduce((sum, { entities }) => sum + entities, 0).toLocaleString('en'),
      ...(isDev ? [faults] : []),
    ]
  })
  return (
    <Card title="Nodes and shards">
      <Picture nodes={nodes} types={types} />
      <p class="muted">
        A dot is a shard, a group of entities that move together:
        {types.map((type, i) => (
          <span class="legend">
            <b style={{ color: colorOf(i) }}>●</b> {type}
          </span>
        ))}
      </p>
      <Problem error={error} />
      <Table
        head={[
          'Node',
          'State',
          ...(hasRoles ? ['Roles'] : []),
          'Shards',
          'Active entities',
          ...(isDev ? ['Faults'] : []),
        ]}
        rows={rows}
        empty="No members."
      />
      {isDev && (
        <p class="row">
          {button('add', undefined, 'Add node')}
          {button('heal', undefined, 'Heal all')}
        </p>
      )}
    </Card>
  )
}

function Picture({
  nodes,
  types,
}: {
  nodes: readonly Node[]
  types: readonly string[]
}): JSX.Element {
  const radius = Math.min(56, 270 / nodes.length)
  const placed = nodes.map((node, i) => {
    const angle = (2 * Math.PI * i) / nodes.length - (nodes.length === 2 ? Math.PI : Math.PI / 2)
    const spread = nodes.length === 1 ? 0 : 1
    return {
      node,
      x: 300 + 205 * spread * Math.cos(angle),
      y: (nodes.length === 3 ? 180 : 160) + 100 * spread * Math.sin(angle),
    }
  })
  // Key and sort the dots by shard, so that CSS can animate a shard's move.
  const dots = new Map<string, JSX.Element>()
  for (const { node, x, y } of placed) {
    const shards =
      node.answer?.types
        .flatMap(({ name, shards: ids }) => ids.map((id) => ({ name, id })))
        .slice(0, DOTS_MAX) ?? []
    const step = (radius - 7) / Math.sqrt(Math.max(shards.length, 60))
    for (const [i, { name, id }] of shards.entries()) {
      const key = `${name} shard ${id}`
      const distance = step * Math.sqrt(i + 0.5)
      const transform = `translate(${x + distance * Math.cos(i * GOLDEN_ANGLE)}px, ${y + distance * Math.sin(i * GOLDEN_ANGLE)}px)`
      dots.set(
        key,
        <circle
          key={key}
          class="shard"
          r={step * 0.6}
          fill={colorOf(types.indexOf(name))}
          style={{ transform }}
        >
          <title>{key}</title>
        </circle>,
      )
    }
  }
  return (
    <svg
      viewBox="0 0 600 340"
      role="img"
      aria-label="Nodes, their links and their shards. The table below lists them."
    >
      {placed.flatMap((a, i) =>
        placed
          .slice(i + 1)
          .map((b) => (
            <line
              class={reaches(a.node, b.node) && reaches(b.node, a.node) ? 'link' : 'link broken'}
              x1={a.x}
              y1={a.y}
              x2={b.x}
              y2={b.y}
            />
          )),
      )}
      {placed.map(({ node, x, y }) => (
        <g class={`node ${node.isCutFromStore ? 'storeless' : stateOf(node)}`}>
          <circle cx={x} cy={y} r={radius} />
          <text x={x} y={y + radius + 17}>
            {node.name}
            {node.answer?.roles && `: ${node.answer.roles.join(', ')}`}
            {stateOf(node) !== 'up' && ` (${stateOf(node)})`}
            {node.isCutFromStore && ' (no store)'}
            {node.delayMs && ` +${node.delayMs} ms`}
          </text>
        </g>
      ))}
      <g>{[...dots.keys()].sort().map((key) => dots.get(key))}</g>
    </svg>
  )
}

function stateOf({ state, isIsolated, answer }: Node): string {
  if (isIsolated && state !== 'down') return 'isolated'
  if (state !== 'up') return state
  return answer === undefined ? 'unreachable' : answer.isFenced ? 'fenced' : state
}

export function reaches(from: Node, to: Node): boolean {
  return (
    !from.isIsolated &&
    !to.isIsolated &&
    (from.answer?.members.some(
      ({ address, isReachable }) => isReachable && address === to.answer?.address,
    ) ??
      false)
  )
}

/** Picks a color between green and purple, because red and amber mean errors and warnings. */
function colorOf(index: number): string {
  return `hsl(${90 + ((130 + index * 124) % 200)} 60% ${index % 2 === 0 ? 55 : 38}%)`
}

const DELAYS_MS: readonly number[] = [10, 50, 200, DELAY_MS_MAX]
const GOLDEN_ANGLE = 2.39996
const DOTS_MAX = 600
