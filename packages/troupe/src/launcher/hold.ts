import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeReport } from '../client/node-reports.ts'
import { TroupeError } from '../errors.ts'
import type { Child } from './child.ts'

/**
 * Suspends eviction on `nodes`, once they are the only members, reach each other and hold their node leases. A hold that
 * began earlier would keep the cluster from recovering. Rejects if they have not settled in time.
 */
export async function beginHold(nodes: readonly Child[]): Promise<void> {
  const problem = await whenSettled(nodes, ({ members, isFenced }) => {
    if (isFenced) return 'a node holds no node lease'
    if (members.length !== nodes.length) return 'a node that has ended is not evicted yet'
    return members.every(({ status, isReachable }) => isReachable && status === 'Up')
      ? undefined
      : 'some nodes do not reach each other yet'
  })
  if (problem !== undefined)
    throw new TroupeError('BAD_REQUEST', `cannot hold a partition, because ${problem}; try again`)
  await setSuspended(nodes, true)
}

/** Resumes eviction, once the running nodes reach each other again. Otherwise a slow reconnection could end one. */
export async function endHold(held: readonly Child[]): Promise<void> {
  const nodes = held.filter(({ isRunning }) => isRunning)
  const isCut = ({ address, isReachable }: NodeReport['members'][number]): boolean =>
    !isReachable && nodes.some((node) => node.isRunning && node.address === address)
  await whenSettled(nodes, ({ members }) => (members.some(isCut) ? 'still cut' : undefined))
  // Ignore failures: an unresponsive node has either exited or will get the request later.
  await setSuspended(nodes, false).catch(() => {})
}

async function setSuspended(nodes: readonly Child[], isSuspended: boolean): Promise<void> {
  await Promise.all(nodes.map((node) => node.request(SETTLE_MS, 'suspendEviction', isSuspended)))
}

/** Waits until no node's report has a problem. Returns one that is left after `SETTLE_MS`. */
async function whenSettled(
  nodes: readonly Child[],
  problemOf: (report: NodeReport) => string | undefined,
): Promise<string | undefined> {
  for (const deadline = performance.now() + SETTLE_MS; ; await sleep(50)) {
    const problems = await Promise.all(
      nodes.map((node) =>
        node.request(SETTLE_MS, 'answer', { type: 'Status' }).then(
          (report) => problemOf(report as NodeReport),
          () => (node.isRunning ? 'a node does not reply' : undefined),
        ),
      ),
    )
    const problem = problems.find((each) => each !== undefined)
    if (problem === undefined || performance.now() >= deadline) return problem
  }
}

/** Longer than the eviction of a node that was killed just before. */
const SETTLE_MS = 15_000
