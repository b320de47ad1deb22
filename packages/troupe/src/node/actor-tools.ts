/**
 * Inspects and messages the app's actors by name. Inspection reads an actor's internals directly, so it starts no actor
 * and works for a stuck one.
 */
import { ActorError, type ActorRef } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import {
  type ActorCell,
  ActorTimer,
  describeActivity,
  isRuntimeName,
  mailboxSize,
  escapeActorName,
  remainingMs,
  type SystemCore,
  typeOf,
} from '@troupe/actor/spi'
import { unescape } from 'node:querystring'
import {
  type ActorGroup,
  type ActorInspection,
  type ActorsReport,
  type InspectedChild,
  problemOf,
} from '../client/actor-reports.ts'
import type { ActorQuery, NodeAnswer } from '../client/node-reports.ts'
import { stateText } from '../entity/state-text.ts'
import { TroupeError, type TroupeErrorCode } from '../errors.ts'
import { choices, shortened, withoutPasswords } from '../terminal.ts'
import { decode } from '../values.ts'
import type { RunningNode } from './running-node.ts'
import { shownJson } from './shown-json.ts'

export interface ActorMessage {
  /** `TYPE/ID`, or the name of a singleton or top-level actor. */
  readonly target: string
  /** The message as JSON, because a deeply nested object would overflow the stack during IPC. */
  readonly json: string
  /** The ask timeout; undefined for a tell. */
  readonly timeoutMs: number | undefined
}

interface Target extends Pick<ActorGroup, 'name' | 'kind'> {
  /** The type's key in the app's `entities`, which may differ from its name. */
  readonly key?: string
  readonly running: Pick<ReadonlyMap<string, ActorCell>, 'size' | 'get'> & {
    values(): Iterable<ActorCell>
  }
  hosts?(id: string): boolean
  ref(id: string): Pick<ActorRef<unknown>, 'tell' | 'ask'>
}

export function actorGroups(node: RunningNode, { name, id }: ActorQuery): ActorGroup[] {
  const { recentFailures, failedAppActors } = node.system as SystemCore
  const targets: Omit<Target, 'ref'>[] = targetsOf(node)
  for (const stopped of failedAppActors)
    if (!targets.some((each) => each.name === stopped))
      targets.push({ name: stopped, kind: 'local', running: new Map() })
  const failed = recentFailures.newestFirst
  const groupOf = (each: Omit<Target, 'ref'>): ActorGroup => {
    const prefix = id === undefined ? `${each.name}/` : `${each.name}/${id}/`
    const failures = failed
      .filter((failure) => `${failure.name}/`.startsWith(prefix))
      .slice(0, name === undefined ? 1 : FAILURES_MAX)
      .map((failure) => ({ ...failure, error: withoutPasswords(failure.error) }))
    return {
      name: each.name,
      node: node.name,
      kind: each.kind,
      count: each.running.size,
      ...(failures.length > 0 && { failures }),
    }
  }
  const target = targets.find((each) => isNamed(each, name) && (id === undefined || each.key))
  if (name === undefined || target === undefined) return targets.slice(0, GROUPS_MAX).map(groupOf)
  const group = { ...groupOf(target), name }
  if (id === undefined && target.key !== undefined) return [{ ...group, ids: idsOf(target) }]
  const [cell] =
    id === undefined ? target.running.values() : [target.running.get(escapeActorName(id))]
  const isHost = id !== undefined && target.hosts?.(id) === true
  return [{ ...group, ...(cell && { actor: inspect(cell, node.name) }), ...(isHost && { isHost }) }]
}

export function actorsReport(nodes: readonly NodeAnswer[], { name, id }: ActorQuery): ActorsReport {
  const all = nodes.flatMap(({ answer = [] }) => answer as ActorGroup[])
  const problems = nodes.filter(({ answer }) => answer === undefined).map(problemOf)
  if (name === undefined) return { groups: all, problems }
  const groups = all.filter((each) => each.name === name && (id === undefined || hasIds(each)))
  if (groups.length > 0) return { groups, problems }
  throw unknown(id === undefined ? name : `${name}/${id}`, 'the app', all, problems)
}

/** Sends the message once. Resolves with the encoded reply, which is null for a tell. */
export async function sendMessage(
  node: RunningNode,
  { target, json, timeoutMs }: ActorMessage,
): Promise<string> {
  const message = decode(json)
  const [name, ...id] = target.split('/')
  const targets = targetsOf(node)
  const found = targets.find((each) => isNamed(each, name) && hasIds(each) === id.length > 0)
  if (found === undefined) throw unknown(target, node.name, targets)
  if (found.kind === 'entity')
    throw new TroupeError(
      'BAD_REQUEST',
      `${name} is an entity() type; use troupe call ${name} ID METHOD`,
    )
  try {
    const ref = found.ref(id.join('/'))
    if (timeoutMs === undefined) return (ref.tell(message), 'null')
    return shownJson(
      await ref.ask((replyTo) => ({ ...(message as object), replyTo }), { timeoutMs }),
    )
  } catch (error) {
    const { code } = error as { code?: string }
    if (code === 'INVALID_ENTITY_ID') throw new TroupeError(code, reasonOf(error))
    if (error instanceof ActorError)
      throw new TroupeError(error.code as TroupeErrorCode, error.message)
    throw new TroupeError('CALL_TIMED_OUT', `no reply from ${target}: ${reasonOf(error)}`)
  }
}

function targetsOf({ system, shards, caller }: RunningNode): Target[] {
  const top = (system as unknown as SystemCore).systemGuardian
  const childrenOf = (name: string): Target['running'] =>
    (top.child(name) as ActorCell | undefined)?.extras?.children ?? new Map()
  const types = Array.from(shards, ([key, type]): Target => ({
    name: type.typeName,
    key,
    kind: caller.types.has(key) ? 'entity' : 'sharded',
    running: childrenOf(`sharding-${type.typeName}`),
    hosts: (id) => type.hosts(id),
    ref: (id) => type.entityRef(id) as never,
  }))
  const actors = (top.children as readonly ActorCell[]).flatMap((cell): Target | [] => {
    const ref = (): ActorCell => cell
    const [, name] = /^singleton-proxy-(.+)$/.exec(cell.name) ?? []
    // Hide the runtime's singleton that keeps a sharded daemon process alive.
    if (name?.startsWith('daemon-') && top.child(`sharding-${name}`)) return []
    if (name !== undefined)
      return { name, kind: 'singleton', running: childrenOf(`singleton-${name}`), ref }
    if (isRuntimeName(cell.name, false)) return []
    return { name: cell.name, kind: 'local', running: new Map([[cell.name, cell]]), ref }
  })
  return [...types, ...actors]
}

function isNamed(target: Pick<Target, 'name' | 'key'>, name: string | undefined): boolean {
  return name === target.name || name === (target.key ?? target.name)
}

function hasIds({ kind }: Pick<Target, 'kind'>): boolean {
  return kind === 'sharded' || kind === 'entity'
}

function idsOf({ running }: Pick<Target, 'running'>): string[] {
  const ids: string[] = []
  let bytes = 0
  for (const { name } of running.values()) {
    if ((bytes += name.length + 4) > IDS_BYTES_MAX) break
    ids.push(unescape(name))
  }
  return ids
}

function inspect(cell: ActorCell, node: string): ActorInspection {
  const { timers, persistent } = cell.extras ?? {}
  return {
    node,
    ...summaryOf(cell),
    children: treeBelow(cell),
    timers: Array.from(
      timers instanceof ActorTimer ? [timers] : (timers?.values() ?? []),
      (timer) => ({
        key: shortened(`${timer.key}`),
        message: shortened(typeOf(timer.message)),
        dueInMs: Math.round(remainingMs(timer)),
      }),
    )
      .sort((a, b) => a.dueInMs - b.dueInMs)
      .slice(0, 50),
    ...(persistent && {
      isStored: persistent.isStored,
      state: persistent.confirmed
        ? stateText(persistent.confirmed.state, STATE_LENGTH_MAX)
        : '(not loaded)',
    }),
  }
}

function summaryOf(cell: ActorCell): Omit<InspectedChild, 'name' | 'children'> {
  return {
    activity: shortened(describeActivity(cell)),
    mailboxSize: mailboxSize(cell),
    stashSize: cell.extras?.stash?.size ?? 0,
    childCount: cell.extras?.children?.size ?? 0,
  }
}

/** Lists descendants breadth-first, so that one child's subtree cannot crowd out its siblings. */
function treeBelow(root: ActorCell): InspectedChild[] {
  const tree: InspectedChild[] = []
  const queue = [{ parent: root, listed: tree, level: 1 }]
  for (const { parent, listed, level } of queue)
    for (const cell of parent.extras?.children?.values() ?? []) {
      if (queue.length > DESCENDANTS_MAX || level > LEVELS_MAX) return tree
      const children: InspectedChild[] = []
      listed.push({ name: shortened(cell.name), ...summaryOf(cell), children })
      queue.push({ parent: cell, listed: children, level: level + 1 })
    }
  return tree
}

function unknown(
  target: string,
  where: string,
  known: readonly Pick<Target, 'name' | 'kind'>[],
  problems: readonly string[] = [],
): TroupeError {
  const names = choices(known.map((each) => (hasIds(each) ? `${each.name}/ID` : each.name)))
  const message = `${where} has no actor or entity "${shortened(target)}"; it has: ${names}`
  return new TroupeError('UNKNOWN_ENTITY', [message, ...problems].join('. '))
}

/** These limits keep a report within the size and nesting limits of one message. */
const DESCENDANTS_MAX = 100
const LEVELS_MAX = 10
const FAILURES_MAX = 10
const GROUPS_MAX = 500
const IDS_BYTES_MAX = 200_000
const STATE_LENGTH_MAX = 10_000
