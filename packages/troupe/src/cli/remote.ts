import { inspect as show } from 'node:util'
import type { CallOptions } from '../api/entity.ts'
import type { Inspection, PendingTask, PendingWork } from '../entity/inspection.ts'
import { watchedValues } from '../client/live-client.ts'
import type { User } from '../api/live-types.ts'
import { TroupeError, UserError } from '../errors.ts'
import { entityPath, GatewayClient } from '../client/http-client.ts'
import {
  type Fault,
  type ClusterReport,
  hotEntities,
  outageWarnings,
  roleWarnings,
} from '../client/node-reports.ts'
import { listIds, type Transport } from '../client/handles.ts'
import { encode } from '../values.ts'
import { printable, printableLines, tableLines } from '../terminal.ts'
import { jsonArgument, parseArguments } from './json-argument.ts'
import { loopbackRequest } from './loopback-request.ts'

export interface Connection {
  readonly url: string
  readonly token?: string
}

interface Options extends Connection, Omit<CallOptions, 'as'> {
  readonly as?: string
  readonly json?: boolean
  readonly hold?: boolean
  readonly tag?: string
}

export function call(
  type: string,
  id: string,
  method: string,
  texts: readonly string[],
  options: Options,
): Promise<void> {
  const { idempotencyKey, timeout } = options
  return use(texts, options, async (args, as) =>
    printJson(
      (await (as === undefined ? clientOf(options) : await socketOf(options)).call({
        type,
        id,
        method,
        args,
        options: { idempotencyKey, timeout, ...(as !== undefined && { as }) },
      })) ?? null,
    ),
  ).catch((error: TroupeError) => {
    if (error.code !== 'UNKNOWN_ENTITY') throw error
    const hint = 'To send a message to an actor, use troupe ask or troupe tell'
    throw new TroupeError(error.code, `${error.message}. ${hint}`)
  })
}

export function watch(
  type: string,
  id: string,
  name: string,
  texts: readonly string[],
  options: Options,
): Promise<void> {
  return use(texts, options, async (args, as) => {
    const transport = await socketOf(options)
    const results = watchedValues(
      (request) => transport.subscribe(request),
      { type, id, name },
      args,
      as === undefined ? {} : { as },
    )
    for await (const result of results) printJson(result ?? null)
  })
}

async function use(
  texts: readonly string[],
  { as }: Options,
  act: (args: unknown[], as: User | undefined) => Promise<void>,
): Promise<void> {
  const args = await parseArguments(texts)
  const user = as === undefined ? as : ((await jsonArgument(as, '--as')).value as User)
  try {
    await act(args, user)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    const text = error.message === error.code ? error.code : `${error.code}: ${error.message}`
    console.error(printableLines(text))
    if (error.details !== undefined) console.error(printable(encode(error.details, 'details')))
    process.exitCode = 1
  }
}

export async function status(options: Options): Promise<void> {
  const { nodes } = await clientOf(options).request<ClusterReport>('status')
  const members = nodes.map(
    ({ name, state, isIsolated = false, isHeld, isCutFromStore, delayMs, url, answer }) => ({
      name,
      state,
      isIsolated,
      isHeld,
      isCutFromStore,
      delayMs,
      url,
      address: answer?.address,
      pid: answer?.pid,
      appVersion: answer?.appVersion,
      roles: answer?.roles,
      missingRoles: answer?.missingRoles,
      stoppedActors: answer?.stoppedActors,
      isFenced: answer?.isFenced,
      storeProblem: answer?.storeProblem,
      isLeader: answer?.isLeader ?? false,
      shards: Object.fromEntries(
        answer?.types.map((type) => [type.name, type.shards.length]) ?? [],
      ),
      entities: answer?.types.reduce((sum, type) => sum + type.entities, 0) ?? 0,
    }),
  )
  // Merge all nodes' index reports, which can differ during a deploy. If they conflict, use the leader's, because the
  // leader builds the indexes.
  const reports = nodes
    .toSorted((a, b) => Number(a.answer?.isLeader === true) - Number(b.answer?.isLeader === true))
    .flatMap(({ answer }) => answer?.indexes ?? [])
  const indexes = [...new Map(reports.map((each) => [`${each.type}.${each.name}`, each])).values()]
  const { busiest, longestQueues } = hotEntities(nodes)
  if (options.json) {
    const lists = Object.entries({ indexes, busiest, longestQueues }).filter(
      ([, list]) => list.length > 0,
    )
    return console.log(JSON.stringify({ members, ...Object.fromEntries(lists) }))
  }
  const hasUrl = members.some(({ url }) => url !== undefined)
  const hasRelease = members.some(({ appVersion }) => appVersion !== undefined)
  const hasRoles = members.some(({ roles }) => roles !== undefined)
  printTable([
    [
      'NODE',
      'STATE',
      'ADDRESS',
      'PID',
      'ACTIVE ENTITIES',
      'SHARDS',
      ...(hasRelease ? ['RELEASE'] : []),
      ...(hasRoles ? ['ROLES'] : []),
      ...(hasUrl ? ['URL'] : []),
    ],
    ...members.map(
      ({
        name,
        state,
        isIsolated,
        isHeld,
        isCutFromStore,
        delayMs,
        url = '',
        isLeader,
        address = '',
        pid = '',
        shards,
        entities,
        appVersion,
        roles = [],
      }) => [
        name,
        state +
          (isIsolated ? ', isolated' : '') +
          (isHeld ? ', held' : '') +
          (isCutFromStore ? ', cut from the store' : '') +
          (delayMs ? `, slow ${delayMs} ms` : '') +
          (isLeader ? ', leader' : ''),
        address,
        String(pid),
        String(entities),
        Object.entries(shards)
          .map(([type, count]) => `${type} ${count}`)
          .join(', '),
        ...(hasRelease ? [appVersion ?? ''] : []),
        ...(hasRoles ? [roles.join(', ')] : []),
        ...(hasUrl ? [url] : []),
      ],
    ),
  ])
  // Print warnings on stderr, because scripts parse the tables.
  for (const warning of [...outageWarnings(nodes), ...roleWarnings(nodes)])
    console.error(`\n${printable(warning)}`)
  for (const [title, entities] of [
    ['BUSIEST ENTITY', busiest],
    ['LONGEST QUEUE', longestQueues],
  ] as const) {
    if (entities.length === 0) continue
    console.log()
    printTable([
      [title, 'NODE', 'CALLS/S', 'WAITING'],
      ...entities.map(({ type, id, node, callsPerSecond, waitingCalls }) => [
        `${type}/${id}`,
        node,
        String(callsPerSecond),
        String(waitingCalls),
      ]),
    ])
  }
  if (indexes.length === 0) return
  console.log()
  printTable([
    ['INDEX', 'STATE'],
    ...indexes.map(({ type, name, isComplete, problem }) => [
      `${type}.${name}`,
      isComplete ? 'complete' : `incomplete: ${problem}`,
    ]),
  ])
}

export async function inspect(
  type: string,
  id: string | undefined,
  options: Options,
): Promise<void> {
  const client = clientOf(options)
  if (id === undefined) {
    const ids: string[] = []
    for await (const each of listIds(client, type, { tag: options.tag })) {
      if (options.json) ids.push(each)
      else console.log(printable(each))
    }
    return options.json ? printJson(ids) : undefined
  }
  const entity = await client.request<Inspection>(entityPath(type, id))
  if (options.json) return printJson(entity)
  const { running, waitingCalls } = entity
  const state =
    'state' in entity
      ? show(entity.state, { depth: null })
      : `(${entity.stateBytes} bytes, too large to show)`
  printTable([
    ['node', entity.node],
    ['state', entity.isStored ? state : `${state} (initial state, not stored)`],
    ...(running
      ? [['running', `${running.name}, since ${new Date(running.startedAt).toISOString()}`]]
      : []),
    ...(waitingCalls ? [['waiting calls', String(waitingCalls)]] : []),
    ...(entity.indexes ?? []).map(({ name, parts, error }) => [
      `index ${name}`,
      error ?? (parts ? show(parts, { breakLength: Infinity }) : 'no entry'),
    ]),
    ...sampleRows(entity),
    ['reminders', String(entity.reminderCount)],
    ...entity.reminders.map(pendingRow),
    ['outbox', String(entity.outboxCount)],
    ...entity.outbox.map(pendingRow),
    ...(entity.tasks ? [['tasks', String(entity.taskCount)], ...entity.tasks.map(taskRow)] : []),
  ])
}

export async function fault(
  name: Fault,
  node: string | undefined,
  delay: string | undefined,
  options: Options,
): Promise<void> {
  const path = withQuery(`nodes/${name}`, { node, hold: options.hold, delay })
  const target = await clientOf(options).request<string | null>(path, { method: 'POST' })
  if (name === 'cut-store') console.log(`cut ${target} from the store`)
  else console.log(`${name.replace(/e?$/, 'ed')} ${target ?? 'all nodes'}`)
  if (options.hold) console.log('No node is evicted until you run: troupe node heal')
}

export function withQuery(
  path: string,
  query: Record<string, string | number | boolean | undefined>,
): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  )
  return `${path}?${pairs.join('&')}`
}

function sampleRows({ collections = [], streams = [] }: Inspection): string[][] {
  return [
    ...collections.flatMap(({ name, rows, hasMore }) => [
      [
        `collection ${name}`,
        hasMore ? `first ${rows.length} rows; --raw prints all` : String(rows.length),
      ],
      ...rows.map(({ key, json }) => ['', `${JSON.stringify(key)}  ${json}`]),
    ]),
    ...streams.flatMap(({ name, trimmed, last, entries }) => [
      [`stream ${name}`, last > trimmed ? `entries ${trimmed + 1} to ${last}` : '0'],
      ...entries.map(({ seq, at, json }) => ['', `${seq}  ${new Date(at).toISOString()}  ${json}`]),
    ]),
  ]
}

function taskRow(task: PendingTask): string[] {
  const { status, attempt, dueAt } = task
  if (status === 'waiting') return pendingRow(task)
  const [label = '', text] = pendingRow({ ...task, dueAt: 0 })
  const since = new Date(dueAt).toISOString()
  const state =
    status === 'failed' ? 'no attempts left' : `attempt ${attempt} running since ${since}`
  return [label, `${text}  ${state}`]
}

function pendingRow({ name, key, dueAt, everyMs, failures, lastError }: PendingWork): string[] {
  const parts = [
    name,
    key,
    dueAt && `due ${new Date(dueAt).toISOString()}`,
    everyMs && `every ${everyMs} ms`,
    failures && `failed ${failures} times: ${JSON.stringify(lastError)}`,
  ]
  return ['', parts.filter(Boolean).join('  ')]
}

export function clientOf({ url, token }: Connection): GatewayClient {
  endWithPipe()
  return Object.assign(new GatewayClient(url, token), { send: loopbackRequest })
}

async function socketOf({ url, token }: Connection): Promise<Transport> {
  endWithPipe()
  return (await import('../client/websocket-client.ts')).serviceTransport(url, token, 'http')
}

/** Exits when the output pipe closes early, as in `troupe … | head`. */
function endWithPipe(): void {
  process.stdout.on('error', () => process.exit())
}

export function printJson(value: unknown): void {
  console.log(printable(encode(value, 'result', Infinity)))
}

export function printTable(rows: readonly (readonly string[])[]): void {
  console.log(tableLines(rows.map((row) => row.map(printableLines))).join('\n'))
}
