import type { ChildProcess } from 'node:child_process'
import { forkNode } from './node-process.ts'
import { freePorts } from './real-nodes.ts'

export type CrowdOrder =
  | { readonly type: 'Report' }
  /** The same after a collection of garbage. */
  | { readonly type: 'Weigh' }
  | { readonly type: 'Greet'; readonly from: number; readonly to: number }

/** What a node of a crowd says after each order. */
export interface CrowdReport {
  readonly upMembers: number
  readonly entities: number
  readonly shards: number
  readonly heapBytes: number
}

export interface Crowd {
  readonly entities: number
  /** From the first question until every entity runs and has answered. */
  readonly startMs: number
  readonly bytesPerEntity: number
  /** From the start of the fourth process until it hosts its share of the shards. */
  readonly sharedMs: number
  /** From then on until every entity has answered again, those that have moved among them. */
  readonly answeredMs: number
}

/** Starts so many entities on three processes, then a fourth process, and waits until that has its share. */
export async function crowd(entities: number): Promise<Crowd> {
  const ports = await freePorts(4)
  const seeds = ports.map((port) => `127.0.0.1:${port}`).join()
  const nodes = ports.slice(0, 3).map((port) => new CrowdNode(port, seeds))
  try {
    await until(nodes, (reports) => reports.every(({ upMembers }) => upMembers === 3))
    const before = await reported(nodes, 'Weigh')
    const startMs = await greetAll(nodes, entities)
    const after = await reported(nodes, 'Weigh')
    const running = sum(after, (report) => report.entities)
    if (running !== entities) throw new Error(`${running} of ${entities} entities run`)
    const bytes =
      sum(after, ({ heapBytes }) => heapBytes) - sum(before, ({ heapBytes }) => heapBytes)

    const joinedAt = performance.now()
    nodes.push(new CrowdNode(ports[3] ?? 0, seeds))
    await until(nodes, (reports) => {
      const shards = reports.map((report) => report.shards)
      return sum(reports, (report) => report.shards) === SHARDS && Math.min(...shards) >= SHARDS / 5
    })
    const sharedMs = performance.now() - joinedAt
    const answeredMs = await greetAll(nodes, entities)
    return { entities, startMs, bytesPerEntity: bytes / entities, sharedMs, answeredMs }
  } finally {
    for (const { process } of nodes) process.kill('SIGKILL')
  }
}

/** Every node asks its share. Returns how long that took. */
async function greetAll(nodes: readonly CrowdNode[], entities: number): Promise<number> {
  const startedAt = performance.now()
  const share = Math.ceil(entities / nodes.length)
  await Promise.all(
    nodes.map((node, i) =>
      node.do({ type: 'Greet', from: i * share, to: Math.min((i + 1) * share, entities) }),
    ),
  )
  return performance.now() - startedAt
}

function reported(
  nodes: readonly CrowdNode[],
  type: 'Report' | 'Weigh' = 'Report',
): Promise<readonly CrowdReport[]> {
  return Promise.all(nodes.map((node) => node.do({ type })))
}

async function until(
  nodes: readonly CrowdNode[],
  condition: (reports: readonly CrowdReport[]) => boolean,
): Promise<void> {
  const deadline = performance.now() + PATIENCE_MS
  while (!condition(await reported(nodes))) {
    if (performance.now() > deadline)
      throw new Error(`not within ${PATIENCE_MS} ms: ${String(condition)}`)
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
}

class CrowdNode {
  readonly process: ChildProcess
  /** The answer to the last order; at first, that the node is up. */
  #last: Promise<CrowdReport>

  constructor(port: number, seeds: string) {
    this.process = forkNode('crowd-node.ts', [`${port}`, seeds])
    this.#last = this.#answer()
  }

  #answer(): Promise<CrowdReport> {
    return new Promise((resolve, reject) => {
      const ended = (): void => reject(new Error('a node has ended'))
      this.process.once('exit', ended)
      this.process.once('message', (report: CrowdReport) => {
        this.process.off('exit', ended)
        resolve(report)
      })
    })
  }

  /** One order after the other. */
  do(order: CrowdOrder): Promise<CrowdReport> {
    this.#last = this.#last.then(() => {
      const answer = this.#answer()
      this.process.send(order)
      return answer
    })
    return this.#last
  }
}

function sum(reports: readonly CrowdReport[], of: (report: CrowdReport) => number): number {
  return reports.reduce((total, report) => total + of(report), 0)
}

const SHARDS = 100
const PATIENCE_MS = 120_000
