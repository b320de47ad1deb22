import { inspect } from 'node:util'
import type { ActorEntry, TimelineChange } from './types.ts'

export interface ShownEntry extends Omit<ActorEntry, 'args' | 'caller' | 'result' | 'changes'> {
  readonly args: string
  readonly caller: string | undefined
  readonly result: string | undefined
  readonly changes: readonly string[]
  readonly errorText: string | undefined
}

/** The reply of `GET /_troupe/timeline`. */
export interface TimelinePage {
  readonly entries: readonly ShownEntry[]
  readonly count: number
  readonly dropped: number
  /** The `seq` of the timeline's latest entry, whether it matches or not. */
  readonly lastSeq: number
}

export function shown({ args, caller, result, changes, ...entry }: ActorEntry): ShownEntry {
  const { error } = entry
  return {
    ...entry,
    args:
      entry.kind === 'message' || entry.kind === 'write'
        ? args.join()
        : args.map(valueText).join(', '),
    caller: caller === undefined ? caller : valueText(caller),
    result: result === undefined ? result : valueText(result),
    changes: changes.map(changeText),
    errorText: error && [...new Set([error.name, error.message])].filter(Boolean).join(': '),
  }
}

export function timelineLines(entries: readonly ActorEntry[], origin: number): string[] {
  return entries.map(shown).flatMap((entry) => {
    const { seq, at, node, kind, type, id, name, args, attempt, causedBy } = entry
    const head = `#${seq} ${((at - origin) / 1_000).toFixed(3)}s`
    if (kind === 'node') return [`${head} ${node && `node ${node} `}${name}`]
    const notes = [
      `on ${node}`,
      attempt > 1 && `attempt ${attempt}`,
      causedBy !== undefined && `caused by #${causedBy}`,
    ].filter(Boolean)
    return [
      `${head} ${type}/${id} ${kind} ${name}(${short(args)}) ${short(outcomeText(entry))} [${notes.join(', ')}]`,
      ...[...entry.changes, ...entry.effects].map((line) => `    ${short(line)}`),
    ]
  })
}

function outcomeText({ status, result, errorText }: ShownEntry): string {
  if (errorText !== undefined) return `${status}: ${errorText}`
  if (result === undefined) return status
  return status === 'done' ? `→ ${result}` : `${status} → ${result}`
}

function changeText(change: TimelineChange): string {
  const { path, before, after } = change
  if (!('after' in change))
    return `${path}: ${'before' in change ? `${valueText(before)} ` : ''}removed`
  return 'before' in change
    ? `${path}: ${valueText(before)} → ${valueText(after)}`
    : `${path}: ${valueText(after)}`
}

function valueText(value: unknown): string {
  return inspect(value, { depth: 8, breakLength: Infinity, compact: true })
}

function short(text: string): string {
  return text.length > 200 ? `${text.slice(0, 200)}…` : text
}
