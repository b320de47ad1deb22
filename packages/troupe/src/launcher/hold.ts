import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeReport } from '../client/node-reports.ts'
import type { Child } from './child.ts'

/**
 * Suspends or resumes downing and fencing on `nodes`. First waits up to `SETTLE_MS` until the nodes can reach each
 * other. Without that wait, suspending could delay the recovery from an earlier fault, and resuming could down a node
 * whose partition has just healed.
 */
export async function setSuspended(nodes: readonly Child[], isSuspended: boolean): Promise<void> {
  const deadline = performance.now() + SETTLE_MS
  await Promise.allSettled(
    nodes.map(async (node) => {
      while (performance.now() < deadline && !(await seesAll(node))) await sleep(50)
    }),
  )
  await Promise.all(nodes.map((node) => node.request(SETTLE_MS, 'suspendDowning', isSuspended)))
}

async function seesAll(node: Child): Promise<boolean> {
  const { members } = (await node.request(SETTLE_MS, 'answer', { type: 'Status' })) as NodeReport
  return members.every(({ status, isReachable }) => isReachable && status !== 'Down')
}

const SETTLE_MS = 10_000
