/** Nodes leave and join gracefully, while actors and entities of each kind work on slow jobs. No fault is injected. */
import { refOf } from 'troupe'
import { request } from 'troupe/actor'
import type { SimulateAppOptions, SimulatedApp } from 'troupe/test'
import { vi } from 'vitest'
import { ShardingLinks } from '../../packages/sharding/src/links.ts'
import { simulateApp } from '../kits/simulator.ts'
import { complaints, range } from '../troupe/app/watched-store.ts'
import { appOf, Local, Sharded, Single, Stored } from './app-stops-actors.ts'
import { current, isTold, type Job, Ledger } from './app-stops-ledger.ts'

const TRAFFIC_MS = 100_000
const KINDS = ['local', 'singleton', 'sharded', 'stored', 'entity', 'entity'] as const
const STYLES = ['await', 'pipe', 'stash', 'timer'] as const

/** Draws four services, each with its own kind of actor and habits, and the jobs that they get. */
function draw({ random }: SimulatedApp) {
  const pick = <const T>(choices: readonly T[]): T => choices[random.below(choices.length)]!
  const jobs = range(4).flatMap(() => {
    const kind = pick(KINDS)
    const isActor = kind !== 'entity'
    const via = isActor ? pick(['self', 'self', 'child', 'pool']) : 'self'
    const styles = isActor ? [pick(STYLES), pick(STYLES)] : (['await'] as const)
    const [msMax, ids] = [pick([100, 4_000, 12_000, 25_000]), pick([1, 3, 8])]
    const [throwsPercent, passivatesPercent] = [pick([0, isActor ? 0 : 30, 15]), pick([0, 0, 20])]
    return range(10 + random.below(30)).map(() => ({
      atMs: random.below(TRAFFIC_MS),
      node: random.below(3),
      kind,
      to: `x${random.below(ids)}`,
      via,
      style: pick(styles),
      ms: pick([0, random.below(msMax + 1), random.below(msMax + 1)]),
      ending: random.below(100) < throwsPercent ? ('throw' as const) : pick(['write', 'read']),
      passivates: random.below(100) < passivatesPercent,
      sentBy: pick(['tell', 'tell', 'ask', 'ask', 'retry']),
    }))
  })
  const first = random.below(3)
  const steps = range(3).map((i) => ({
    pauseMs: random.below(25_000),
    nodes: range(pick([1, 1, 1, 2])).map((n) => (first + i + n) % 3),
    downMs: pick([0, 0, 5_000]),
  }))
  return {
    jobs: jobs.sort((a, b) => a.atMs - b.atMs).map((job, id) => ({ id, ...job })),
    steps,
    delays: { linkMs: pick([0, 0, 30]), storeMs: pick([0, 0, 50]) },
    stopsUnderLoad: random.below(4) === 0,
  }
}

/** Resolves with how often each situation was reached. */
export async function simulateStops(options: SimulateAppOptions) {
  const reached: Record<string, number> = {}
  const count = (situation: string) => void (reached[situation] = (reached[situation] ?? 0) + 1)
  // Sharding reports its count of lost timers only in a log line with a rate limit.
  using _ = vi
    .spyOn(ShardingLinks.prototype, 'warnOfLostTimer')
    .mockImplementation((_entity, key) => current.ledger.drop(Number(key), 'lost timer'))
  const fixed = { arbiter: true, strict: false, logger: complaints().logger }

  await simulateApp(appOf(), { ...fixed, ...options }, async (t) => {
    const ledger = (current.ledger = new Ledger(count))
    const { jobs, steps, delays, stopsUnderLoad } = draw(t)
    const check = () => {
      if (ledger.violations.length > 0) throw new Error(ledger.violations.join('\n'))
    }
    t.always('no job is repeated, or runs after it was reported as dropped', check)
    if (delays.linkMs > 0) t.network.delay(delays.linkMs)
    if (delays.storeMs > 0) t.store.delay(delays.storeMs)
    for (const node of t.nodes) ledger.join(node.system, node.name)
    type Node = (typeof t.nodes)[number]

    const send = (node: Node, job: Job): Promise<unknown> | void => {
      ledger.join(node.system, node.name)
      const isOutside = job.kind === 'entity' && job.sentBy !== 'ask'
      ledger.send(job, isOutside ? undefined : node.system)
      if (job.kind === 'entity') return (isOutside ? t : node).client.account(job.to).work(job)
      const ref =
        job.kind === 'local' || job.kind === 'singleton'
          ? refOf(node, job.kind === 'local' ? Local : Single)
          : refOf(node, job.kind === 'sharded' ? Sharded : Stored, job.to)
      if (isTold(job)) return ref.tell({ type: 'Do', job })
      const retries = job.sentBy === 'retry' && { attempts: 3, retryTimeouts: false }
      return request(ref, { type: 'Do', job }, { timeoutMs: 120_000, ...retries })
    }
    const traffic = async () => {
      const startedAt = t.clock.now()
      for (const { atMs, node, ...job } of t.workload('jobs', jobs)) {
        await t.clock.advance(Math.max(0, startedAt + atMs - t.clock.now()))
        // A node sends until it is down, also while it leaves.
        if (!t.nodes[node]!.isRunning) continue
        void send(t.nodes[node]!, job)?.then(
          () => ledger.settle(job, 'reply'),
          (error: Error & { code?: string }) => ledger.settle(job, error.code ?? String(error)),
        )
      }
    }
    const leave = (node: Node) => (ledger.leave(node.system), node.leave())
    const deploy = async () => {
      for (const { pauseMs, nodes, downMs } of t.workload('steps', steps)) {
        await t.clock.advance(pauseMs)
        const chosen = nodes.map((n) => t.nodes[n]!)
        await Promise.all(chosen.map(leave))
        await t.clock.advance(downMs)
        for (const node of chosen) {
          await node.restart()
          ledger.join(node.system, node.name)
        }
      }
    }

    await Promise.all([traffic(), deploy()])
    for (let i = 0; i < 12 && ledger.isOpen && !stopsUnderLoad; i++) await t.clock.advance('5s')
    await Promise.all(t.nodes.map(leave))
    await t.clock.advance('3m')
    ledger.close()
    check()
  })
  return reached
}
