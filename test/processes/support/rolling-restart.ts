import type { ChildProcess } from 'node:child_process'
import { forkNode } from './node-process.ts'
import { freePorts, until } from './real-nodes.ts'

/** What a visited node tells its parent. */
export interface VisitReport {
  /** How many members it sees, when all of them are Up; else 0. */
  readonly upMembers: number
  /** When each question was asked since the last report, and how long the answer took, in milliseconds. */
  readonly visits: readonly (readonly [askedAt: number, tookMs: number])[]
  /** All so far. */
  readonly failures: readonly string[]
  /** What the node has logged as worth a look since the last report. */
  readonly warnings: readonly string[]
  /** Messages it has lost so far, by reason: as dead letters, and on links. */
  readonly lost: readonly string[]
}

export interface RollingRestart {
  readonly asks: number
  /** How long those answers took whose questions were asked while a node was on its way out. */
  readonly leavingMs: readonly number[]
  /** All others: in peace, and while a node started. */
  readonly otherMs: readonly number[]
  /** From the signal to the end of each process. */
  readonly endedMs: readonly number[]
}

/**
 * Five processes whose entities are asked 500 times a second, of which `restarts` are restarted one after
 * the other: the oldest each time, which coordinates. Throws when a question is not answered.
 */
export async function rollingRestart(restarts: number): Promise<RollingRestart> {
  const ports = await freePorts(NODES)
  const seeds = ports.map((port) => `127.0.0.1:${port}`).join()
  const nodes = ports.map((port) => new VisitedNode(port, seeds))
  const leavingMs: number[] = []
  const otherMs: number[] = []
  const endedMs: number[] = []
  const all = [...nodes]
  const areFormed = (): boolean => nodes.every(({ upMembers }) => upMembers === NODES)
  try {
    await until(areFormed, 60_000)
    await sleep(1_000)
    const leaving: [from: number, to: number][] = []
    for (let i = 0; i < restarts; i++) {
      const node = nodes[i % NODES]
      if (node === undefined) continue
      const from = nowMs()
      node.process.kill('SIGTERM')
      await node.ended
      leaving.push([from, nowMs()])
      endedMs.push(nowMs() - from)
      const next = new VisitedNode(node.port, seeds)
      nodes[i % NODES] = next
      all.push(next)
      await until(areFormed, 60_000)
      await sleep(500)
    }
    await sleep(300)
    const failures = all.flatMap((node) => node.failures)
    if (failures.length > 0) {
      const signals = leaving.map(([from]) => Math.round(from)).join(', ')
      const losses = all.map(({ port, lost }) => `${port} lost ${lost.join(', ') || 'nothing'}`)
      const warnings = all.flatMap((node) => node.warnings)
      const story = [...failures.slice(0, 20), ...losses, ...warnings]
      throw new Error(`${failures.length} asks failed; signals at ${signals}\n${story.join('\n')}`)
    }
    for (const [askedAt, tookMs] of all.flatMap(({ visits }) => visits)) {
      const isLeaving = leaving.some(([from, to]) => askedAt + tookMs >= from && askedAt <= to)
      if (isLeaving) leavingMs.push(tookMs)
      else otherMs.push(tookMs)
    }
    return { asks: leavingMs.length + otherMs.length, leavingMs, otherMs, endedMs }
  } finally {
    for (const { process } of all) process.kill('SIGKILL')
  }
}

class VisitedNode {
  readonly port: number
  readonly process: ChildProcess
  readonly ended: Promise<void>
  readonly visits: VisitReport['visits'][number][] = []
  upMembers = 0
  failures: readonly string[] = []
  readonly warnings: string[] = []
  lost: readonly string[] = []

  constructor(port: number, seeds: string) {
    this.port = port
    this.process = forkNode('visited-node.ts', [`${port}`, seeds])
    this.ended = new Promise((resolve) => this.process.once('exit', () => resolve()))
    this.process.on('message', (report: VisitReport) => {
      const { upMembers, visits, failures, warnings, lost } = report
      this.lost = lost
      this.upMembers = upMembers
      this.failures = failures
      this.visits.push(...visits)
      this.warnings.push(...warnings.map((each) => `${Math.round(nowMs())} ${port} ${each}`))
    })
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** By the clock that all processes of a machine share. */
function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

const NODES = 5
