/** Generates the operations of `app-data.ts`, as data. */
import type { Random } from '@troupe/actor'
import { COLLECTIONS, type IndexQuery, type StreamName, STREAMS } from './app-data-model.ts'
import { hasHeadRow, type Position, type Step } from './app-data-steps.ts'
import { ATTEMPTS, type TaskPlan } from './app-data-tasks.ts'

/** These take most calls. One id is a prefix of another. */
export const BUSY_BOXES = ['b', 'b1', 'b2', 'rows']
/** These are written before the faults and then rarely, so a new index has to find them by itself. */
export const QUIET_BOXES = ['q0', 'q1', 'q2', 'q3', 'q4', 'q5']
export const BOXES = [...BUSY_BOXES, ...QUIET_BOXES]

/** U+FFFD and the emoji are sorted differently in UTF-8 and UTF-16. */
const KEYS = [
  '',
  'a',
  'a/',
  'a/1',
  'a\0',
  'a0',
  'ab',
  'b',
  'é',
  '\uFFFD',
  '😀',
  '😀a',
  '\u{10FFFF}',
]
const COLORS = ['red', 'red2', '\uFFFD', '😀']
const SIZES = [-10, -1.5, 0, 2, 10]
/** A few of these fill a page of 1 MiB. */
const LARGE = 360_000

export interface Call {
  readonly op: number
  readonly atMs: number
  readonly box: string
  /** Undefined moves between nodes. */
  readonly node: number | undefined
  readonly steps: readonly Step[]
}

export interface StreamRead {
  readonly atMs: number
  readonly box: string
  readonly node: number
  readonly name: StreamName
  readonly position: Position
  /** Before the second entry, and so before the second page. */
  readonly pauseMs: number
}

export interface Search {
  readonly atMs: number
  readonly node: number
  readonly query: IndexQuery
  /** Between two pages, of which each has `query.limit` entities. */
  readonly pauseMs: number
}

export interface Purge {
  readonly atMs: number
  readonly box: string
  readonly node: number
}

export class Workload {
  readonly #random: Random
  readonly #durationMs: number
  #nextOp = 0

  constructor(random: Random, durationMs: number) {
    this.#random = random
    this.#durationMs = durationMs
  }

  pick<const T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T
  }

  time(): number {
    return this.#random.below(this.#durationMs)
  }

  call(box: string, steps: readonly Step[], atMs = 0, node?: number): Call {
    return { op: this.#nextOp++, atMs, box, node, steps }
  }

  /** Gives a box rows and index entries. */
  filling(box: string): Call {
    return this.call(box, [this.#set(), this.#append(), this.paint()])
  }

  /** Calls that reach one box within a write or two, so that they see changes that are not durable. */
  burst(): Call[] {
    const box = this.#random.below(12) === 0 ? this.pick(QUIET_BOXES) : this.pick(BUSY_BOXES)
    const [atMs, spreadMs, node] = [this.time(), this.pick([0, 3, 60]), this.#random.below(3)]
    return Array.from({ length: this.pick([1, 2, 4, 6]) }, () => {
      const through = this.pick([node, node, undefined])
      return this.call(box, this.#steps(box), atMs + this.#random.next() * spreadMs, through)
    })
  }

  /** Starts a task, and may cancel, replace or delete it while it runs. */
  task(): Call[] {
    const box = this.pick(BUSY_BOXES.filter((each) => !hasHeadRow(each)))
    const [start, atMs] = [this.#start(), this.time()]
    const { name, key } = start
    const cancel: Step = { type: 'Cancel', name, key }
    const again: Step = { ...start, plan: this.#plan() }
    const remove: Step = { type: 'Remove' }
    const end = this.pick([[], [], [], [cancel], [again], [cancel, again], [remove, again]])
    // A slow method makes commits wait behind the end of their attempt.
    const slow: Step = { type: 'Sleep', ms: this.pick([0, 1_500]) }
    return [
      this.call(box, [start], atMs),
      ...(end.length > 0 ? [this.call(box, [slow, ...end], atMs + this.#random.below(4_000))] : []),
    ]
  }

  /** A stream of several pages, with slow readers that a trim, deletion or purge overtakes. */
  longStream(variant: number): { calls: Call[]; reads: StreamRead[]; purges: Purge[] } {
    const [box, name, atMs] = [this.pick(BUSY_BOXES), this.pick(STREAMS), this.time()]
    const remove: Step = { type: 'Remove' }
    const small: Step = { type: 'Append', name, count: 130, length: 0 }
    const trim: Step = { type: 'Trim', name, keep: 1 }
    const end = [[], [remove], [trim], [remove, small], [small, trim]][variant % 5]!
    // A purge takes 4 MiB at a time.
    const large: Step = { type: 'Append', name, count: end.length > 0 ? 5 : 13, length: LARGE }
    const purges = end.length > 0 ? [] : [{ box, atMs: atMs + 1_500, node: 0 }]
    const reads = [0, 2_000, 2_000].map((pauseMs, node) => {
      return { atMs: atMs + 200 + this.#random.below(800), box, node, name, position: {}, pauseMs }
    })
    return {
      calls: [this.call(box, [large], atMs), this.call(box, end, atMs + 1_500)],
      reads,
      purges,
    }
  }

  /** Half of the readers come with a call, so that it can overtake them. */
  streamRead(calls: readonly Call[]): StreamRead {
    const { box, atMs } = this.pick(calls)
    return {
      atMs: this.pick([atMs, this.time()]),
      box,
      node: this.#random.below(3),
      name: this.pick(STREAMS),
      position: this.#position(),
      pauseMs: 0,
    }
  }

  search(): Search {
    const index = this.pick(['byColor', 'bySize', 'bySize'])
    const parts: readonly (readonly (string | number)[])[] =
      index === 'byColor' ? [COLORS, SIZES] : [SIZES, COLORS]
    const prefix = parts.slice(0, this.pick([0, 0, 0, 1])).map((part) => this.pick(part))
    const bound = () => this.pick([undefined, undefined, this.pick(parts[prefix.length]!)])
    const [reverse, limit] = [this.pick([false, true]), this.pick([undefined, 1, 3])]
    return {
      atMs: this.time(),
      node: this.#random.below(3),
      query: { index, prefix, from: bound(), to: bound(), reverse, limit },
      pauseMs: this.pick([0, 500]),
    }
  }

  /** Starts a task whose first commit only reads. */
  reader(reads: readonly Step[]): Step {
    return { type: 'Start', name: 'patient', key: 'reader', plan: { ...this.#plan(), reads } }
  }

  paint(): Step {
    return { type: 'Paint', color: this.pick(['', ...COLORS]), size: this.pick(SIZES) }
  }

  #steps(box: string): Step[] {
    const kind = this.#random.below(20)
    const some = (draw: () => Step): Step[] => Array.from({ length: this.pick([1, 2, 4]) }, draw)
    const mixed = (): Step[] => some(() => this.pick([this.#change(), this.#read()]))
    if (kind < 4) return some(() => this.#read())
    if (kind < 9) return some(() => this.#change())
    if (kind < 15) return [...mixed(), this.#read()]
    if (kind < 16) return [...mixed(), { type: 'Remove' }]
    if (kind < 17) return [...mixed(), { type: 'Remove' }, this.#read(), this.#set(), ...mixed()]
    const task: Step = hasHeadRow(box) ? this.#change() : this.#start()
    const undone = this.pick([task, { type: 'Remove' }, this.#change()])
    return kind < 19 ? [...mixed(), undone, { type: 'Throw' }] : [{ type: 'ReadAll' }]
  }

  #change(): Step {
    const kind = this.#random.below(10)
    if (kind < 3) return this.#set()
    if (kind < 4) return { type: 'Delete', name: this.pick(COLLECTIONS), keys: this.#keys() }
    if (kind < 7) return this.#append()
    if (kind < 8) return { type: 'Trim', name: this.pick(STREAMS), keep: this.pick([0, 2, 5]) }
    return this.paint()
  }

  #read(mayDelete = true): Step {
    const [kind, name] = [this.#random.below(10), this.pick(COLLECTIONS)]
    if (kind < 2) return { type: 'Get', name, key: this.pick(KEYS) }
    if (kind < 5) return { type: 'Stream', name: this.pick(STREAMS), position: this.#position() }
    if (kind < 6) return { type: 'ReadAll' }
    const options = {
      prefix: this.pick([undefined, undefined, 'a', this.pick(KEYS)]),
      after: this.pick([undefined, this.pick(KEYS)]),
      reverse: this.pick([false, true]),
      limit: this.pick([undefined, undefined, 1, 3]),
    }
    // The head of a box may be a row of `item`.
    return { type: 'Entries', name, options, deletes: mayDelete && name === 'items' && kind === 9 }
  }

  #set(): Step {
    return { type: 'Set', name: this.pick(COLLECTIONS), keys: this.#keys(), length: 0 }
  }

  #append(): Step {
    const count = this.#random.below(30) === 0 ? 130 : this.pick([1, 1, 4])
    return { type: 'Append', name: this.pick(STREAMS), count, length: 0 }
  }

  #keys(): string[] {
    if (this.#random.below(40) === 0) return Array.from({ length: 120 }, (_, i) => `a/${i}`)
    return Array.from({ length: this.pick([1, 3, 6]) }, () => this.pick(KEYS))
  }

  #position(): Position {
    return {
      after: this.pick([undefined, this.#random.next()]),
      before: this.pick([undefined, undefined, this.#random.next()]),
      last: this.pick([undefined, undefined, 1, 4]),
    }
  }

  #start(): Step & { type: 'Start' } {
    const name = this.pick(['patient', 'limited'])
    const plan = this.#plan()
    const failures =
      name === 'limited' ? this.pick([plan.failures, ATTEMPTS - 1, 99]) : plan.failures
    const key = this.pick(['', 'k'])
    // Its last commit may end the task itself.
    const own: Step[] = [
      { type: 'Cancel', name, key },
      { type: 'Start', name, key, plan },
      { type: 'Remove' },
    ]
    const last = this.#random.below(6) === 0 ? [[this.pick(own)]] : []
    const commits = [...plan.commits, ...last]
    return { type: 'Start', name, key, plan: { ...plan, commits, failures } }
  }

  #plan(): TaskPlan {
    const commit = (): Step[] => [
      this.#change(),
      ...this.pick([[], [], [this.#read()], [{ type: 'Sleep', ms: 400 } as const]]),
    ]
    return {
      reads: this.pick([[], [], [this.#read(false)]]),
      commits: Array.from({ length: this.pick([1, 3, 6]) }, commit),
      pauseMs: this.pick([0, 300, 700, 2_000]),
      isPipelined: this.#random.below(5) === 0,
      failures: this.pick([0, 0, 1]),
      hangs: this.#random.below(3) === 0,
      ignoresSignal: this.#random.below(2) === 0,
    }
  }
}
