import {
  type ActorInspection,
  type ActorsReport,
  CHILD_COLUMNS,
  childCountText,
  childRows,
  inspected,
  type KeyReport,
  problemOf,
  storedText,
  timerText,
  verdictOf,
} from '../client/actor-reports.ts'
import { KEYS_MAX, type NodeAnswer } from '../client/node-reports.ts'
import { type Duration, durationMs } from '../duration.ts'
import { TroupeError } from '../errors.ts'
import { printable, shortened } from '../terminal.ts'
import { encode } from '../values.ts'
import { jsonArgument } from './json-argument.ts'
import { clientOf, type Connection, inspect, printJson, printTable, withQuery } from './remote.ts'

interface Options extends Connection {
  readonly json?: boolean
  readonly node?: string
  readonly search?: string
  readonly tag?: string
  readonly timeout?: Duration
}

export async function send(target: string, json: string, options: Options): Promise<void> {
  const { text: body } = await jsonArgument(json, 'the message')
  const timeout =
    options.timeout === undefined ? undefined : durationMs(options.timeout, '--timeout', 1)
  const path = withQuery(`actors/${timeout ? 'ask' : 'tell'}`, {
    target,
    node: options.node,
    timeout,
  })
  const reply = await clientOf(options).request(path, { method: 'POST', body }, 300_000)
  if (timeout) printJson(reply)
}

export async function inspectAny(
  name: string,
  id: string | undefined,
  options: Options,
): Promise<void> {
  let report: ActorsReport
  try {
    return await inspect(name, id, options)
  } catch (error) {
    if ((error as TroupeError).code !== 'UNKNOWN_ENTITY' || options.tag !== undefined) throw error
    // Try `name` as TYPE/ID only after the whole name has failed, because a type's name may contain a slash.
    const [, type, rest] = /^(.+?)\/(.+)$/.exec(name) ?? []
    if (id === undefined && type !== undefined) return inspectAny(type, rest, options)
    report = await clientOf(options).request<ActorsReport>(withQuery('actors', { name, id }))
    // During a deploy, the contacted node may lack an entity() type that other nodes have. Fail, because `report` would
    // list only that type's running entities.
    if (report.groups.some(({ kind }) => kind === 'entity')) throw error
  }
  const result = inspected(report, name, id)
  report.problems.forEach(warn)
  for (const { node, ids, count } of report.groups)
    if (ids && ids.length < count) warn(`listing ${ids.length} of the ${count} ids on ${node}`)
  if (options.json) return printJson(result)
  for (const [i, each] of [result].flat().entries()) {
    if (typeof each === 'string') console.log(printable(each))
    else printActor(each, i === 0)
  }
}

function printActor(actor: ActorInspection, isFirst: boolean): void {
  printTable([
    ...(isFirst ? [] : [[]]),
    ['node', actor.node],
    ...(actor.state === undefined ? [] : [['state', storedText(actor)]]),
    ['activity', actor.activity],
    ['mailbox', String(actor.mailboxSize)],
    ['stash', String(actor.stashSize)],
    ['timers', actor.timers.map(timerText).join(', ') || 'none'],
    ...(actor.childCount === 0 ? [] : [['children', childCountText(actor)]]),
  ])
  const rows = childRows(actor).map((row) => row.map(printable))
  if (rows.length > 0) printTable([[], CHILD_COLUMNS.map((name) => name.toUpperCase()), ...rows])
}

export async function data(key: string | undefined, options: Options): Promise<void> {
  if (key === undefined) return listKeys(options)
  const report = await clientOf(options).request<KeyReport>(withQuery('data', { key }))
  if (options.json) return printJson(report)
  const rows = report.nodes.map(({ node, value }) => [
    node,
    value === null ? '-' : shortened(encode(value, 'value'), 2_000),
  ])
  printTable([['NODE', 'VALUE'], ...rows])
  console.log(printable(verdictOf(report)))
}

async function listKeys({ search, json, ...connection }: Options): Promise<void> {
  const nodes = await clientOf(connection).request<NodeAnswer<string[]>[]>(
    withQuery('keys', { search }),
  )
  const names = [...new Set(nodes.flatMap(({ answer = [] }) => answer))].sort()
  for (const node of nodes) if (node.answer === undefined) warn(problemOf(node))
  if (names.length >= KEYS_MAX)
    warn(`each node lists its first ${KEYS_MAX} keys; use --search for others`)
  if (json) printJson(names)
  else for (const name of names) console.log(printable(name))
}

function warn(text: string): void {
  console.error(printable(`warning: ${text}`))
}
