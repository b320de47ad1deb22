import type { Random } from '@troupe/actor'
import type { DiskTrouble } from '../cluster/simulated-disk.ts'
import type { Delay } from '../cluster/simulated-network.ts'
import { type Duration, durationMs } from '../duration.ts'

/** A fault that begins `atMs` into the plan. A lasting fault ends `forMs` later. */
export type Fault =
  | Lasting<{ readonly type: 'Partition'; readonly groups: readonly (readonly string[])[] }>
  | Lasting<{ readonly type: 'OneWayCut'; readonly from: string; readonly to: string }>
  /** Two groups cannot reach each other, but all other nodes reach both. */
  | Lasting<{
      readonly type: 'Bridge'
      readonly left: readonly string[]
      readonly right: readonly string[]
    }>
  /** A partition that toggles every half `periodMs`. */
  | Lasting<{
      readonly type: 'Flapping'
      readonly groups: readonly (readonly string[])[]
      readonly periodMs: number
    }>
  /** Nodes are isolated one by one, then reconnected in another order. */
  | Lasting<{
      readonly type: 'Swizzle'
      readonly cuts: readonly string[]
      readonly mends: readonly string[]
    }>
  | Lasting<{
      readonly type: 'Slow'
      readonly a: string
      readonly b: string
      readonly delay: Delay
    }>
  | { readonly type: 'BreakLinks'; readonly atMs: number; readonly a: string; readonly b: string }
  /** Open links stall; new links work. */
  | Lasting<{ readonly type: 'Stall'; readonly a: string; readonly b: string }>
  /** The links are closed at one end, and the other end does not know. */
  | Lasting<{ readonly type: 'HalfOpen'; readonly at: string; readonly unaware: string }>
  /** Requests to connect are refused. */
  | Lasting<{ readonly type: 'Refuse'; readonly from: string; readonly to: string }>
  | Lasting<{
      readonly type: 'Bandwidth'
      readonly a: string
      readonly b: string
      readonly bytesPerSecond: number
    }>
  | Lasting<{
      readonly type: 'SlowReader'
      readonly node: string
      readonly bytesPerSecond: number
    }>
  /** The process dies, and starts again `forMs` later. */
  | Lasting<{ readonly type: 'Crash'; readonly node: string; readonly losesDisk: boolean }>
  /** The process pauses while its clocks keep running. */
  | Lasting<{ readonly type: 'Pause'; readonly node: string }>
  /** Each turn of the dispatcher takes `turnMs`. */
  | Lasting<{ readonly type: 'SlowNode'; readonly node: string; readonly turnMs: number }>
  /** The wall clock of a machine jumps, forward or back. */
  | {
      readonly type: 'ClockJump'
      readonly atMs: number
      readonly node: string
      readonly byMs: number
    }
  | Lasting<{
      readonly type: 'ClockDrift'
      readonly node: string
      readonly partsPerMillion: number
    }>
  | Lasting<{ readonly type: 'ClockFreeze'; readonly node: string }>
  | Lasting<{ readonly type: 'Disk'; readonly node: string; readonly trouble: DiskTrouble }>

type Lasting<T> = T & { readonly atMs: number; readonly forMs: number }

/** A schedule of faults as plain data, so it can be printed, shrunk and saved. */
export interface FaultPlan {
  /** Milliseconds until all faults are healed. */
  readonly durationMs: number
  /** The faults, sorted by start time. */
  readonly faults: readonly Fault[]
  /** The nodes that survive the plan; the others then crash permanently. Default: all. */
  readonly core?: readonly string[]
}

/** The `type` of a fault. */
export type FaultKind = Fault['type']

/** The options for generating a fault plan. */
export interface FaultOptions {
  /** The nodes that faults may affect. */
  readonly nodes: readonly ({ readonly name: string } | string)[]
  /** The plan's length. Default one minute. */
  readonly duration?: Duration
  /**
   * The allowed faults, from `faults.kinds`. Each seed uses a random subset. Default: `Partition`, `OneWayCut`, `Slow`,
   * `BreakLinks`, `Crash`.
   */
  readonly kinds?: readonly FaultKind[]
  /** The approximate number of faults. Default: random from 2 to 20, favoring few. */
  readonly count?: number
  /** How long one fault lasts at most. Default half of `duration`. */
  readonly lastsAtMost?: Duration
  /** The maximum number of simultaneously crashed nodes. Default: a minority, but at least one. */
  readonly crashedMax?: number
  /** The probability that a crash also erases the disk. Default 0. */
  readonly diskLossChance?: number
  /** Whether only a random majority of nodes survives the plan. Default false. */
  readonly healsCoreOnly?: boolean
}

/**
 * Generates a random plan. Each seed omits about half the fault kinds (swarm testing), so that rare combinations occur.
 * Count, size and duration are log-uniform: many small faults, few large ones.
 */
export function drawPlan(random: Random, options: FaultOptions): FaultPlan {
  const names = options.nodes.map((node) => (typeof node === 'string' ? node : node.name))
  const length = durationMs(options.duration ?? '60s')
  const lastsMax = durationMs(options.lastsAtMost ?? length / 2)
  const crashedMax = options.crashedMax ?? Math.max(1, Math.floor((names.length - 1) / 2))
  const kinds = someOf(random.fork('kinds'), options.kinds ?? KINDS)
  const count = options.count ?? Math.round(logUniform(random.fork('count'), 2, 20))
  const faults: Fault[] = []
  for (let i = 0; i < count; i++) {
    // Each fault has its own random stream, so omitting one leaves the others unchanged.
    const draws = random.fork(`fault ${i}`)
    const atMs = Math.floor(draws.next() * length)
    const forMs = Math.ceil(
      Math.min(logUniform(draws, Math.min(200, lastsMax), lastsMax), length - atMs),
    )
    const kind = kinds[draws.below(kinds.length)] as FaultKind
    const fault = faultOf(kind, draws, {
      names,
      atMs,
      forMs,
      diskLossChance: options.diskLossChance ?? 0,
    })
    if (fault === undefined) continue
    if (fault.type === 'Crash' && crashesDuring(fault, faults) >= crashedMax) continue
    faults.push(fault)
  }
  return {
    durationMs: length,
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    ...(options.healsCoreOnly === true ? { core: coreOf(random.fork('core'), names) } : {}),
  }
}

interface Frame {
  readonly names: readonly string[]
  readonly atMs: number
  readonly forMs: number
  readonly diskLossChance: number
}

function faultOf(kind: FaultKind, draws: Random, frame: Frame): Fault | undefined {
  const { names, atMs, forMs } = frame
  if (names.length < (ALONE.has(kind) ? 1 : 2)) return undefined
  const [a, b] = shuffled(draws, names) as [string, string]
  switch (kind) {
    case 'Crash':
      return { type: kind, atMs, forMs, node: a, losesDisk: draws.next() < frame.diskLossChance }
    case 'Pause':
    case 'ClockFreeze':
      return { type: kind, atMs, forMs, node: a }
    case 'SlowNode':
      return { type: kind, atMs, forMs, node: a, turnMs: logUniform(draws, 0.1, 20) }
    case 'ClockJump': {
      const byMs = Math.round(logUniform(draws, 1, HOUR_MS)) * signOf(draws)
      return { type: kind, atMs, node: a, byMs }
    }
    case 'ClockDrift': {
      const partsPerMillion = Math.round(logUniform(draws, 10, 10_000)) * signOf(draws)
      return { type: kind, atMs, forMs, node: a, partsPerMillion }
    }
    case 'Disk':
      return { type: kind, atMs, forMs, node: a, trouble: troubleOf(draws) }
    case 'SlowReader':
      return { type: kind, atMs, forMs, node: a, bytesPerSecond: logUniform(draws, 500, 100_000) }
    case 'Partition':
      return { type: kind, atMs, forMs, groups: groupsOf(draws, names) }
    case 'Flapping': {
      const periodMs = logUniform(draws, 500, 5_000)
      return { type: kind, atMs, forMs, groups: groupsOf(draws, names), periodMs }
    }
    case 'Bridge': {
      const [bridge, ...others] = shuffled(draws, names)
      if (bridge === undefined || others.length < 2) return undefined
      const size = 1 + draws.below(others.length - 1)
      return {
        type: kind,
        atMs,
        forMs,
        left: others.slice(0, size).sort(),
        right: others.slice(size).sort(),
      }
    }
    case 'Swizzle': {
      const cuts = shuffled(draws, names).slice(0, 2 + draws.below(names.length - 1))
      return { type: kind, atMs, forMs, cuts, mends: shuffled(draws, cuts) }
    }
    case 'OneWayCut':
    case 'Refuse':
      return { type: kind, atMs, forMs, from: a, to: b }
    case 'Slow': {
      const delay = { minMs: logUniform(draws, 1, 100), meanExtraMs: logUniform(draws, 1, 400) }
      return { type: kind, atMs, forMs, a, b, delay }
    }
    case 'Bandwidth':
      return { type: kind, atMs, forMs, a, b, bytesPerSecond: logUniform(draws, 500, 100_000) }
    case 'BreakLinks':
      return { type: kind, atMs, a, b }
    case 'Stall':
      return { type: kind, atMs, forMs: Math.min(forMs, STALL_MS_MAX), a, b }
    case 'HalfOpen':
      return { type: kind, atMs, forMs, at: a, unaware: b }
    default:
      return kind satisfies never
  }
}

/** The kinds that hit one node; the others need two. */
const ALONE: ReadonlySet<FaultKind> = new Set([
  'Crash',
  'Pause',
  'ClockFreeze',
  'SlowNode',
  'ClockJump',
  'ClockDrift',
  'Disk',
  'SlowReader',
])

function troubleOf(draws: Random): DiskTrouble {
  const type = (['Full', 'Failing', 'Slow'] as const)[draws.below(3)]
  if (type === 'Failing') return { type, chance: logUniform(draws, 0.01, 1) }
  if (type === 'Slow') return { type, times: logUniform(draws, 2, 1_000) }
  return { type: 'Full' }
}

/** Splits the nodes randomly into two groups, or sometimes three. */
function groupsOf(draws: Random, names: readonly string[]): readonly (readonly string[])[] {
  const order = shuffled(draws, names)
  const first = 1 + draws.below(order.length - 1)
  const rest = order.slice(first)
  const isThreefold = rest.length > 1 && draws.next() < 0.2
  const second = isThreefold ? 1 + draws.below(rest.length - 1) : rest.length
  return [order.slice(0, first), rest.slice(0, second), rest.slice(second)]
    .filter((group) => group.length > 0)
    .map((group) => group.sort())
}

/** Picks a random majority of the nodes. */
function coreOf(draws: Random, names: readonly string[]): readonly string[] {
  const least = Math.floor(names.length / 2) + 1
  const size = least + draws.below(names.length - least + 1)
  return shuffled(draws, names).slice(0, size).sort()
}

function crashesDuring(
  crash: Fault & { readonly type: 'Crash' },
  faults: readonly Fault[],
): number {
  return faults.filter(
    (each) =>
      each.type === 'Crash' &&
      // A crashed node counts as down until it has had time to restart.
      each.atMs <= crash.atMs + crash.forMs + RESTART_MS &&
      crash.atMs <= each.atMs + each.forMs + RESTART_MS,
  ).length
}

/** Picks a number between `min` and `max`, with each order of magnitude equally likely. */
function logUniform(random: Random, min: number, max: number): number {
  return min * (max / min) ** random.next()
}

function signOf(random: Random): number {
  return random.next() < 0.5 ? -1 : 1
}

function shuffled<T>(random: Random, items: readonly T[]): T[] {
  const left = [...items]
  return items.map(() => left.splice(random.below(left.length), 1)[0] as T)
}

/** Picks about half the items, and at least one. */
function someOf<T>(random: Random, items: readonly T[]): readonly T[] {
  const chosen = items.filter(() => random.next() < 0.5)
  return chosen.length > 0 ? chosen : [items[random.below(items.length)] as T]
}

const KINDS: readonly FaultKind[] = ['Partition', 'OneWayCut', 'Slow', 'BreakLinks', 'Crash']

export const ALL_KINDS: readonly FaultKind[] = [
  ...KINDS,
  'Bridge',
  'Flapping',
  'Swizzle',
  'Stall',
  'HalfOpen',
  'Refuse',
  'Bandwidth',
  'SlowReader',
  'Pause',
  'SlowNode',
  'ClockJump',
  'ClockDrift',
  'ClockFreeze',
  'Disk',
]
/** The delay before a terminated process restarts. */
export const RESTART_MS = 2_000
const STALL_MS_MAX = 10_000
const HOUR_MS = 3_600_000
