/** The wait of a starting node for its cluster, and the reports of what a start is missing. */
import { type Cluster, ClusterError } from '@troupe/cluster'
import { joinProblem, NodeStart } from '@troupe/cluster/spi'
import type { Persistence } from '@troupe/persistence'
import type { DistributedData } from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import type { Shards } from '@troupe/sharding'
import { TroupeError } from '../errors.ts'
import type { Timers } from '../timers.ts'

interface Node {
  readonly cluster: Cluster
  readonly data: DistributedData
  readonly persistence: Persistence
  readonly shards: ReadonlyMap<string, Shards<never>>
  readonly timers: Timers
  readonly appStep: string | undefined
}

interface Missing {
  /** A phrase without addresses or error texts, because `/_troupe/ready` needs no token. */
  readonly what: string
  readonly reason?: string | undefined
}

/** Returns what the node needs next before its app may run. None of that depends on another node's app. */
function missingForApp({ cluster, data }: Node): Missing | undefined {
  const problem = joinProblem(cluster)
  if (problem !== undefined) return { what: JOIN, reason: problem }
  if (data.isComplete)
    return NodeStart.get(cluster.system).lacksServices
      ? { what: 'the services of its peers' }
      : undefined
  const awaited = replicatorOf(data).members.awaitedPeers.join(', ') || 'its stored copy'
  const reason = data.health.reason ?? `the state of ${awaited} has not arrived`
  return { what: 'the replicated data', reason }
}

function missingForCalls({ persistence, shards }: Node): Missing | undefined {
  if (!persistence.isReady) return { what: 'the store', reason: persistence.health.reason }
  const type = [...shards.values()].find(({ isReady }) => !isReady)
  return type && { what: `the shard coordinator of ${type.typeName}` }
}

/** Names what a starting node is waiting for: the app's code, the cluster, or both. */
export function awaitedBy(node: Node): Missing | undefined {
  const { appStep } = node
  const missing = missingForApp(node) ?? missingForCalls(node)
  if (appStep === undefined) return missing
  return { ...missing, what: missing === undefined ? appStep : `${appStep} and ${missing.what}` }
}

/** Resolves when the node has joined, and has the replicated data and the services. */
export async function whenCaughtUp(node: Node): Promise<void> {
  const { cluster, timers } = node
  const deadline = timers.elapsed() + READY_MS
  for (; ; await timers.sleep(POLL_MS)) {
    const stop = cluster.system.coordinatedShutdown.reason
    if (stop !== undefined)
      fail(new TroupeError('START_FAILED', `the node stopped before its app started: ${stop}`))
    const missing = missingForApp(node)
    if (missing === undefined) return
    if (timers.elapsed() < deadline) continue
    const { what, reason = 'no reply' } = missing
    const message = `the app has not started, after waiting ${READY_MS} ms for ${what}: ${reason}`
    fail(
      what === JOIN
        ? new ClusterError('JOIN_TIMED_OUT', message)
        : new TroupeError('START_FAILED', message),
    )
  }
}

/** Waits for the first scan of the mirrors, which ends early if the node stops. */
export async function whenMirrored(node: Node, scan: Promise<void>): Promise<void> {
  await scan.catch((error: TroupeError) => {
    if (error.code === 'START_FAILED') fail(error)
    throw error
  })
  await whenCaughtUp(node)
}

function fail(error: Error): never {
  failures.add(error)
  throw error
}

/** Whether `error` comes from a wait of this file, so that no actor has run, and another start may succeed. */
export function isClusterMissed(error: unknown): boolean {
  return failures.has(error as Error)
}

/** Logs what a slow start is waiting for, until the returned function is called. */
export function reportSlowStart(node: Node): () => void {
  const { log, coordinatedShutdown } = node.cluster.system
  const report = (): void => {
    const awaited = awaitedBy(node)
    // A slow factory or `setup` may be normal for the app.
    const level = node.appStep === undefined ? 'warn' : 'info'
    if (awaited !== undefined && coordinatedShutdown.reason === undefined)
      log[level]({ waitsFor: awaited.what, reason: awaited.reason }, 'node is still starting')
    cancel = node.timers.after(REPORT_MS, report)
  }
  let cancel = node.timers.after(REPORT_MS, report)
  return () => cancel()
}

const failures = new WeakSet<Error>()
const JOIN = 'the join'
/** The timeout of each of a start's waits for the cluster. */
export const READY_MS = 120_000
const POLL_MS = 5
const REPORT_MS = 10_000
