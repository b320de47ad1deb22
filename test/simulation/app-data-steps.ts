/** Runs the steps of one transaction against `self` and against the model, and notes where they differ. */
import { inspect, isDeepStrictEqual } from 'node:util'
import { type EntriesOptions, type Self, type StreamOptions, UserError } from 'troupe'
import type { Parts } from '../../packages/troupe/src/api/entity.ts'
import type { Execution, History } from './app-data-history.ts'
import {
  type BoxState,
  type CollectionName,
  COLLECTIONS,
  emptyContents,
  expectedEntries,
  expectedStream,
  type Numbered,
  type StreamName,
  STREAMS,
  withRows,
  withStream,
  withTask,
} from './app-data-model.ts'
import type { TaskName, TaskPlan, Tasks } from './app-data-tasks.ts'

/** The simulation, as one node sees it. */
export interface Outside {
  readonly history: History
  readonly tasks: Tasks
  /** Follows the pauses of the node, and never resolves after its crash. */
  sleep(ms: number): Promise<void>
  /** Pauses the node until another one has taken over its entities. */
  freeze(): void
  /** Crashes the node a moment later, around the write. */
  crashSoon(): void
}

export interface BoxParts extends Parts {
  readonly collections: Record<CollectionName, string>
  readonly streams: Record<StreamName, string>
  readonly tasks: TaskName
}

export type BoxSelf = Self<BoxState, never, { outside: Outside }, BoxParts>

type Change =
  | { type: 'Set'; name: CollectionName; keys: readonly string[]; length: number }
  | { type: 'Delete'; name: CollectionName; keys: readonly string[] }
  | { type: 'Append'; name: StreamName; count: number; length: number }
  /** Keeps so many of the newest entries. */
  | { type: 'Trim'; name: StreamName; keep: number }
  | { type: 'Paint'; color: string; size: number }
  | { type: 'Start'; name: TaskName; key: string; plan: TaskPlan }
  | { type: 'Cancel'; name: TaskName; key: string }
  /** `self.delete()`. Unless a change follows, the entity is absent afterwards. */
  | { type: 'Remove' }
  | { type: 'Throw' }
  | { type: 'Crash' }

type Wait =
  | { type: 'Get'; name: CollectionName; key: string }
  | { type: 'Entries'; name: CollectionName; options: EntriesOptions; deletes: boolean }
  | { type: 'Stream'; name: StreamName; position: Position }
  | { type: 'ReadAll' }
  | { type: 'Sleep'; ms: number }
  | { type: 'Freeze' }

export type Step = Change | Wait

/** `after` and `before` are shares of the stream's length. */
export type Position = StreamOptions & { readonly after?: number | undefined }

export function optionsAt({ after, before, last }: Position, length: number): Position {
  return {
    ...(after !== undefined && { after: Math.round(after * length) }),
    ...(before !== undefined && { before: Math.round(before * length) + 1 }),
    ...(last !== undefined && { last }),
  }
}

/** A box whose id starts with `rows` keeps its head in a row, so that most of its calls leave the state alone. */
export function hasHeadRow(box: string): boolean {
  return box.startsWith('rows')
}

export const HEAD_KEY = 'head'

/** Returns the number of the execution. It is synchronous unless a step has to wait. */
export function transact(
  self: BoxSelf,
  cause: string,
  steps: readonly Step[],
  hooks: Hooks = {},
): number | Promise<number> {
  const from = (head: number): number | Promise<number> => {
    const execution = self.deps.outside.history.begin(self.id, head, cause)
    hooks.before?.(execution)
    return new Interpreter(self, execution, hooks).run(steps)
  }
  if (!hasHeadRow(self.id)) return from(self.state.head)
  const row = self.collection('item').get(HEAD_KEY)
  return row.then((value = '0') => from(Number(value)))
}

interface Hooks {
  before?(execution: Execution): void
  after?(execution: Execution): void
}

class Interpreter {
  readonly #self: BoxSelf
  readonly #outside: Outside
  readonly #execution: Execution
  readonly #hooks: Hooks
  #outcome: 'Read' | 'Changed' | 'Removed'
  #tags = 0

  constructor(self: BoxSelf, execution: Execution, hooks: Hooks) {
    this.#self = self
    this.#outside = self.deps.outside
    this.#execution = execution
    this.#hooks = hooks
    this.#outcome = hooks.before ? 'Changed' : 'Read'
    this.#expect('the state', self.state, execution.contents.state)
  }

  run(steps: readonly Step[]): number | Promise<number> {
    for (const [i, step] of steps.entries()) {
      const waiting = this.#step(step)
      if (waiting !== undefined) return waiting.then(() => this.run(steps.slice(i + 1)))
    }
    const { id, box } = this.#execution
    if (this.#outcome === 'Changed') {
      if (hasHeadRow(box)) this.#write('item', [[HEAD_KEY, `${id}`]])
      else this.#paint({})
    }
    this.#execution.outcome = this.#outcome
    this.#hooks.after?.(this.#execution)
    return id
  }

  #step(step: Step): Promise<void> | void {
    const [self, execution] = [this.#self, this.#execution]
    switch (step.type) {
      case 'Set':
        return this.#write(
          step.name,
          step.keys.map((key) => [key, this.#tag(step.length)]),
        )
      case 'Delete':
        return this.#write(
          step.name,
          step.keys.map((key) => [key, undefined]),
        )
      case 'Append':
        return this.#append(step)
      case 'Trim':
        return this.#trim(step)
      case 'Paint':
        return this.#paint({ color: step.color, size: step.size })
      case 'Start':
      case 'Cancel':
        return this.#control(step)
      case 'Remove':
        self.delete()
        execution.contents = emptyContents(this.#tag(0))
        this.#outcome = 'Removed'
        return void execution.situations.push('self.delete')
      case 'Throw':
        execution.outcome = 'Threw'
        execution.situations.push('threw')
        throw new UserError('THROWN', `${execution.id}`)
      case 'Crash':
        return this.#outside.crashSoon()
      case 'Get':
        return this.#get(step.name, step.key)
      case 'Entries':
        return this.#entries(step.name, step.options, step.deletes)
      case 'Stream': {
        const { length } = execution.contents.streams[step.name].entries
        return this.#stream(step.name, optionsAt(step.position, length))
      }
      case 'ReadAll':
        return Promise.all([
          ...COLLECTIONS.map((name) => this.#entries(name, {}, false)),
          ...STREAMS.map((name) => this.#stream(name, {})),
        ]).then(() => {})
      case 'Sleep':
        return this.#outside.sleep(step.ms)
      case 'Freeze':
        this.#outside.freeze()
        return this.#outside.sleep(1)
    }
  }

  /** A value that is written nowhere else. */
  #tag(length: number): string {
    return `<${this.#execution.id}.${this.#tags++}>`.padEnd(length, '.')
  }

  #write(name: CollectionName, changes: readonly (readonly [string, string | undefined])[]): void {
    const collection = this.#self.collection(name)
    for (const [key, value] of changes) {
      if (value === undefined) collection.delete(key)
      else collection.set(key, value)
    }
    this.#execution.contents = withRows(this.#execution.contents, name, changes)
    this.#outcome = 'Changed'
  }

  #append({ name, count, length }: Step & { type: 'Append' }): void {
    const { contents } = this.#execution
    const entries = [...contents.streams[name].entries]
    for (let i = 0; i < count; i++) {
      const entry = this.#tag(length)
      this.#expect(`append to ${name}`, this.#self.append(name, entry), entries.push(entry))
    }
    this.#execution.contents = withStream(contents, name, { entries })
    this.#outcome = 'Changed'
  }

  #trim({ name, keep }: Step & { type: 'Trim' }): void {
    const { contents, situations } = this.#execution
    const { entries, trimmed } = contents.streams[name]
    const upTo = Math.max(entries.length - keep, 0)
    this.#self.trim(name, upTo)
    if (upTo > trimmed) situations.push('trimmed')
    this.#execution.contents = withStream(contents, name, { trimmed: Math.max(trimmed, upTo) })
    this.#outcome = 'Changed'
  }

  #paint(change: Partial<BoxState>): void {
    const { contents, id } = this.#execution
    this.#self.state = { ...this.#self.state, ...change, head: id }
    this.#execution.contents = { ...contents, state: { ...contents.state, ...change, head: id } }
    this.#outcome = 'Changed'
  }

  #control(step: Step & { type: 'Start' | 'Cancel' }): void {
    const { contents, situations } = this.#execution
    const { name, key } = step
    const slot = `${name}/${key}`
    const { tasks } = this.#outside
    if (tasks.isRunning(contents.tasks[slot]?.token))
      situations.push(step.type === 'Start' ? 'task replaced' : 'task cancelled')
    if (step.type === 'Start') {
      const token = this.#tag(0)
      tasks.plan(token, step.plan, this.#execution)
      this.#self.start(name, { key })
      this.#execution.contents = withTask(contents, slot, { token, commits: 0, lastRun: 0 })
    } else {
      this.#self.cancelTask(name, { key })
      this.#execution.contents = withTask(contents, slot, undefined)
    }
    this.#outcome = 'Changed'
  }

  async #get(name: CollectionName, key: string): Promise<void> {
    const expected = this.#execution.contents.collections[name].get(key)
    this.#read(`get ${name} ${key}`, await this.#self.collection(name).get(key), expected)
  }

  async #entries(name: CollectionName, options: EntriesOptions, deletes: boolean): Promise<void> {
    const expected = expectedEntries(this.#execution.contents.collections[name], options)
    const found: [string, string][] = []
    for await (const entry of this.#self.collection(name).entries(options)) {
      if (found.push(entry) > expected.length) break
      if (deletes && found.length % 2 === 0) this.#write(name, [[entry[0], undefined]])
    }
    this.#read(`entries of ${name} ${inspect(options)}`, found, expected)
  }

  async #stream(name: StreamName, options: Position): Promise<void> {
    const expected = expectedStream(this.#execution.contents.streams[name], options)
    let found: Numbered[] | 'STREAM_TRIMMED' = []
    try {
      for await (const { seq, entry } of this.#self.stream(name, options)) found.push([seq, entry])
    } catch (error) {
      if ((error as { code?: string }).code !== 'STREAM_TRIMMED') throw error
      found = 'STREAM_TRIMMED'
      this.#execution.situations.push('method behind a trim')
    }
    this.#read(`stream ${name} ${inspect(options)}`, found, expected)
  }

  #read(what: string, found: unknown, expected: unknown): void {
    const { situations, parent } = this.#execution
    const { history } = this.#outside
    if (this.#outcome !== 'Read') situations.push('read own changes')
    if (parent !== undefined && !history.isApplied(parent))
      situations.push('read changes that were not durable')
    if (history.isReplaced(this.#execution)) history.count('read on a deposed owner')
    this.#expect(what, found, expected)
  }

  #expect(what: string, found: unknown, expected: unknown): void {
    if (!isDeepStrictEqual(found, expected))
      this.#execution.faults.push(`${what} gave ${brief(found)} in place of ${brief(expected)}`)
  }
}

export function brief(value: unknown): string {
  return inspect(value, {
    maxStringLength: 16,
    maxArrayLength: 12,
    breakLength: Infinity,
    compact: true,
  })
}
