import type { ChildProcess } from 'node:child_process'
import { forkNode } from './node-process.ts'
import { freePorts, until } from './real-nodes.ts'

/** One owner of an entity at work, in milliseconds since the machine was started. */
export interface Shift {
  readonly id: string
  readonly epoch: number
  readonly from: number
  to: number
}

/** What a working node tells its parent. */
export interface WorkReport {
  readonly upMembers: number
  /** It did not know whether it is still a member, and now it does. */
  readonly isSureAgain: boolean
  /** Messages that entities have handled meanwhile. */
  readonly fencedWork: number
  readonly shifts: readonly Shift[]
}

/**
 * Three processes with busy entities, of which one is stopped for `pauseMs` as a debugger or a full swap
 * would stop it. Throws when an entity worked there before it was known to be a member still, or when
 * two owners of an entity have worked in turns. Resolves with how many messages' owners were compared.
 */
export async function standstill(
  pauseMs: number,
): Promise<{ readonly shifts: number; readonly hasEnded: boolean }> {
  const ports = await freePorts(3)
  const seeds = ports.map((port) => `127.0.0.1:${port}`).join()
  const nodes = ports.map((port) => new WorkingNode(port, seeds))
  const [first, , stopped] = nodes as [WorkingNode, WorkingNode, WorkingNode]
  try {
    await until(() => nodes.every(({ last }) => last?.upMembers === 3), 60_000)
    await until(() => nodes.every(({ last }) => (last?.shifts.length ?? 0) > 0), 60_000)

    stopped.process.kill('SIGSTOP')
    await sleep(pauseMs)
    stopped.process.kill('SIGCONT')
    if (pauseMs > STALL_LIMIT_MS) {
      await until(() => stopped.hasEnded || stopped.last?.isSureAgain === true, 60_000)
    }
    await sleep(1_000)

    const fencedWork = nodes.reduce((sum, { last }) => sum + (last?.fencedWork ?? 0), 0)
    if (fencedWork > 0) throw new Error(`${fencedWork} messages were handled in doubt`)
    const shifts = nodes.flatMap(({ last }) => last?.shifts ?? [])
    checkTurns(shifts)
    if (first.hasEnded) throw new Error('a node ended that was never stopped')
    return { shifts: shifts.length, hasEnded: stopped.hasEnded }
  } finally {
    for (const { process } of nodes) process.kill('SIGKILL')
  }
}

/** Each owner of an entity begins after the one before it has done its last work. */
function checkTurns(shifts: readonly Shift[]): void {
  const inOrder = [...shifts].sort((a, b) =>
    a.id === b.id ? a.epoch - b.epoch : a.id < b.id ? -1 : 1,
  )
  for (const [i, shift] of inOrder.entries()) {
    const before = inOrder[i - 1]
    if (before?.id !== shift.id || before.to < shift.from) continue
    const lateMs = Math.round(before.to - shift.from)
    throw new Error(`${shift.id} had two owners for ${lateMs} ms: ${before.epoch}, ${shift.epoch}`)
  }
}

class WorkingNode {
  readonly process: ChildProcess
  last: WorkReport | undefined

  constructor(port: number, seeds: string) {
    this.process = forkNode('working-node.ts', [`${port}`, seeds])
    this.process.on('message', (report: WorkReport) => (this.last = report))
  }

  get hasEnded(): boolean {
    return this.process.exitCode !== null || this.process.signalCode !== null
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** `stallLimitMs` for nodes of one machine. */
const STALL_LIMIT_MS = 3_000
