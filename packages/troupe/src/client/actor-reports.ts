import type { ActorFailure } from '@troupe/actor/spi'
import { TroupeError } from '../errors.ts'
import { encode } from '../values.ts'
import type { NodeAnswer } from './node-reports.ts'

/** One running actor. */
export interface ActorInspection {
  /** The name of the node that runs it. */
  readonly node: string
  /** What the actor is doing, such as `idle`, `restarting` or `awaiting the promise of Charge`. */
  readonly activity: string
  /** The number of queued messages. */
  readonly mailboxSize: number
  /** The number of stashed messages. */
  readonly stashSize: number
  /** The actor's next 50 timers, earliest first. */
  readonly timers: readonly InspectedTimer[]
  /**
   * The last stored (or else initial) state of a `DurableState` or `EventSourced` actor, as up to 10,000 characters of
   * text.
   */
  readonly state?: unknown
  /** Whether a persistent actor has stored state. Undefined while unknown. */
  readonly isStored?: boolean | undefined
  /** The tree of descendants, oldest first, limited breadth-first to 100 actors and 10 levels. */
  readonly children: readonly InspectedChild[]
  /** The number of direct children, including those omitted from `children`. */
  readonly childCount: number
}

/** An actor that was started with `context.spawn`. */
export interface InspectedChild extends Pick<
  ActorInspection,
  'activity' | 'mailboxSize' | 'stashSize'
> {
  /** The name that was passed to `spawn`, or a generated one. */
  readonly name: string
  /** Its children, oldest first. There may be fewer than `childCount`. */
  readonly children: readonly InspectedChild[]
  /** The number of its direct children. */
  readonly childCount: number
}

/** A timer of an actor. */
export interface InspectedTimer {
  /** The timer's key. */
  readonly key: string
  /** The type of its message. */
  readonly message: string
  /** The time until it fires next. */
  readonly dueInMs: number
}

/** The running actors on one node that share an entity type or a top-level name. */
export interface ActorGroup {
  readonly name: string
  readonly node: string
  readonly kind: 'entity' | 'sharded' | 'singleton' | 'local'
  readonly count: number
  /** The ids of the running actors, possibly fewer than `count`. Set only if the query named this group. */
  readonly ids?: readonly string[]
  readonly actor?: ActorInspection
  /** Whether the node hosts the shard of the id in the query. */
  readonly isHost?: boolean
  /** The latest failures of these actors and their descendants, newest first. Absent if there are none. */
  readonly failures?: readonly ActorFailure[]
}

export interface ActorsReport {
  readonly groups: readonly ActorGroup[]
  /** One explanation per node that could not report. */
  readonly problems: readonly string[]
}

export interface KeyReport {
  /** Whether every node replied and all replicas contain the same updates, not merely equal values. */
  readonly agree: boolean
  readonly nodes: readonly {
    readonly node: string
    /** The node's value, or null if missing or unreported. */
    readonly value: unknown
    readonly problem?: string
  }[]
}

/** Explains why a node sent no report. */
export function problemOf({ name, state }: NodeAnswer): string {
  return `${name} did not reply: it is ${state}`
}

export function inspected(
  { groups, problems }: ActorsReport,
  name: string,
  id: string | undefined,
): ActorInspection | string[] | ActorInspection[] {
  if (id === undefined && groups.some(({ ids }) => ids))
    return groups.flatMap(({ ids = [] }) => ids).sort()
  const actors = groups.flatMap(({ actor }) => actor ?? [])
  if (actors[0] !== undefined) return id === undefined ? actors : actors[0]
  const target = id === undefined ? name : `${name}/${id}`
  const why =
    problems.length > 0
      ? `was not found; ${problems.join('; ')}`
      : `is not running; ${id === undefined ? 'it is moving or has stopped, or needs a role that no member has' : 'a message starts it'}`
  throw new TroupeError('NOT_FOUND', `${target} ${why}`)
}

export function verdictOf({ agree, nodes }: KeyReport): string {
  if (agree) return 'The replicas agree.'
  const problems = nodes.flatMap(({ problem }) => problem ?? [])
  if (problems.length > 0) return `The replicas are not known to agree. ${problems.join('. ')}.`
  const isSame = new Set(nodes.map(({ value }) => encode(value, 'value'))).size === 1
  return `The replicas differ${isSame ? ': the values look equal, but hold different updates' : ''}.`
}

export function storedText({ state, isStored }: ActorInspection): string {
  return `${String(state)}${isStored === false ? ' (initial state, not stored)' : ''}`
}

export function childCountText({ children, childCount }: Parent): string {
  return children.length === childCount
    ? `${childCount}`
    : `${childCount} (${children.length} listed)`
}

export const CHILD_COLUMNS: readonly string[] = [
  'Child',
  'Activity',
  'Mailbox',
  'Stash',
  'Children',
]

export function childRows({ children }: Parent, indent: string = ''): string[][] {
  return children.flatMap((child) => [
    [
      indent + child.name,
      child.activity,
      `${child.mailboxSize}`,
      `${child.stashSize}`,
      childCountText(child),
    ],
    ...childRows(child, `${indent}  `),
  ])
}

type Parent = Pick<ActorInspection, 'children' | 'childCount'>

export function timerText({ key, message, dueInMs }: InspectedTimer): string {
  return `${key}: ${message} in ${dueInMs} ms`
}
