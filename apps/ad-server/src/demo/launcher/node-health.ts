/** The fields of a node in `/_troupe/status` that the demo shows. */
export interface NodeStatus {
  readonly name: string
  readonly isIsolated: boolean
  readonly answer?: {
    readonly types: readonly { readonly shards: readonly number[] }[]
    readonly isFenced?: boolean
    readonly storeProblem?: string
  }
}

/**
 * Returns the fault that keeps a running node from working. If there is none, returns the state of the node's process.
 */
export function phaseOf(state: string, status: NodeStatus | undefined): string {
  if (status?.isIsolated && state !== 'down') return 'isolated'
  if (state !== 'up') return state
  if (status?.answer?.storeProblem) return 'no store'
  return status?.answer?.isFenced ? 'fenced' : state
}

export type InjectedFault = 'down' | 'isolated' | 'paused' | 'cut from the store'

/** Returns the injected faults that a node has after the launcher's event `message`. */
export function faultsAfter(faults: readonly InjectedFault[], message: string): InjectedFault[] {
  const { begins = [], ends = [] } =
    EFFECTS[message.startsWith('was reconnected') ? 'heal' : message] ?? {}
  return [...new Set([...faults, ...begins])].filter((fault) => !ends.includes(fault))
}

const EFFECTS: Readonly<Record<string, { begins?: InjectedFault[]; ends?: InjectedFault[] }>> = {
  kill: { begins: ['down'], ends: ['paused'] },
  restart: { ends: ['down', 'paused'] },
  pause: { begins: ['paused'] },
  resume: { ends: ['paused'] },
  isolate: { begins: ['isolated'] },
  'cut-store': { begins: ['cut from the store'] },
  heal: { ends: ['isolated', 'cut from the store'] },
}

type LogLine = { level: number; msg?: string; err?: Error; reason?: string }

/** Returns a log line's message, shortened and without control characters, if its level is error or fatal. */
export function errorIn(line: string): string | undefined {
  try {
    const { level, msg, err, reason } = JSON.parse(line) as LogLine
    // Keep only the innermost cause, which comes last in the error message and would otherwise be cut off on a narrow
    // terminal.
    const cause = String(err?.message ?? reason ?? '')
      .split(': Error: ')
      .at(-1)
    const text = [msg, cause].filter(Boolean).join(': ')
    return level >= 50 ? text.replaceAll(/\p{Cc}+/gu, ' ').slice(0, 300) : undefined
  } catch {
    return undefined
  }
}

/** Returns whether a log line says that the node's membership has ended. After an eviction, its process exits with code 1. */
export function endsMembership(line: string): boolean {
  return line.includes('"msg":"this node is no longer a cluster member')
}
