import type { TimerTask } from '@troupe/actor'
import { ActorTimer } from '@troupe/actor/spi'
import type { SimulatedNode } from './simulated-node.ts'
import type { World } from './world.ts'

/** Advances a cluster's time, and decides which parts of it are idle and can be skipped. */
export class FastForward {
  readonly #world: World
  readonly #nodes: readonly SimulatedNode[]
  readonly #isEager: boolean
  /** A fingerprint of the running processes and fault count at the last check; undefined if unhealthy. */
  #healthy: string | undefined
  #healthySince = 0

  /** With `isEager`, skipping needs no recovery period until a node or link has failed. */
  constructor(world: World, nodes: readonly SimulatedNode[], isEager: boolean = false) {
    this.#isEager = isEager
    this.#world = world
    this.#nodes = nodes
  }

  async advance(ms: number, isDone?: () => boolean): Promise<void> {
    const world = this.#world
    const end = world.now + ms
    const run = (forMs: number): Promise<void> =>
      world.sleep(Math.max(0, Math.min(forMs, end - world.now)))
    await run(Math.min(ms * SHARE_RUN, LEAD_IN_MS_MAX))
    // Stop skipping early, because key expiry needs two round trips after its timer fires.
    const skipsUntil = this.#hasTimer(isExpiryTick) ? end - STEP_MS : end
    while (world.now < end && isDone?.() !== true) {
      if (this.#isStable() && world.now < skipsUntil && !this.#hasPendingWork()) {
        const skippedMs = world.skip(skipsUntil, whenSkipped)
        await run(Math.min(skippedMs * SHARE_RUN, LEAD_IN_MS_MAX))
      } else await run(STEP_MS)
    }
  }

  #isStable(): boolean {
    const { now, network } = this.#world
    const running = this.#nodes.filter(({ isRunning }) => isRunning)
    const isHealthy =
      network.connects(running) && running.every((node) => seesExactly(node, running))
    const processes = running.map(({ name, incarnation }) => `${name}#${incarnation}`)
    const healthy = isHealthy ? `${processes.join()} ${network.faultCount}` : undefined
    if (healthy !== this.#healthy) this.#healthySince = now
    this.#healthy = healthy
    if (!isHealthy) return false
    const isFresh = this.#nodes.every(
      ({ isRunning, incarnation }) => isRunning && incarnation === 1,
    )
    if (this.#isEager && isFresh && network.faultCount === 0) return true
    // Shards and singletons of a removed node move only after the removal margin.
    const margins = running.map(({ cluster }) => 2 * cluster.settings.stableAfterMs)
    return now - this.#healthySince >= Math.max(RECOVERY_MS, ...margins)
  }

  /** Detects a pending ask or async handler, which could time out if its retry were skipped. */
  #hasPendingWork(): boolean {
    return this.#hasTimer((task) => task.whenSkipped === 'Forbid')
  }

  #hasTimer(matches: (task: TimerTask) => boolean): boolean {
    return this.#nodes.some(
      (node) => node.isRunning && node.system.platform.timers.running().some(matches),
    )
  }
}

function isExpiryTick(task: TimerTask): boolean {
  return task instanceof ActorTimer && task.key === 'expiry' && RUNTIME_ACTORS.test(task.cell.path)
}

function seesExactly(node: SimulatedNode, running: readonly SimulatedNode[]): boolean {
  if (!node.isStarted || node.cluster.isFenced) return false
  const { members, unreachable } = node.cluster.state
  const runs = (uid: string): boolean =>
    running.some((each) => each.isStarted && each.cluster.self.uid === uid)
  return (
    unreachable.length === 0 &&
    members.length === running.length &&
    members.every((member) => member.status === 'Up' && runs(member.node.uid))
  )
}

function whenSkipped(task: TimerTask): TimerTask['whenSkipped'] {
  if (!(task instanceof ActorTimer)) return task.whenSkipped
  const rule = RUNTIME_TIMERS.get(task.key)
  if (rule === undefined || !RUNTIME_ACTORS.test(task.cell.path)) return undefined
  return (task.message as { mustRun?(): boolean }).mustRun?.() === true ? undefined : rule
}

/** Matches the runtime's own actors, but not their children: entities and singleton instances. */
const RUNTIME_ACTORS =
  /^\/system\/(cluster|cluster-receptionist|replicator|(sharding|singleton)-[^/]+)$/

/** How to skip each periodic runtime timer, by key. An omission makes skipping slow, never wrong. */
const RUNTIME_TIMERS = new Map<string, TimerTask['whenSkipped']>([
  ['gossip', 'Postpone'],
  ['heartbeat', 'Postpone'],
  ['join', 'Postpone'],
  ['leader', 'Postpone'],
  ['probe', 'Postpone'],
  ['complete', 'Postpone'],
  ['rebalance', 'Postpone'],
  ['retry', 'Postpone'],
  ['tick', 'Postpone'],
  ['housekeeping', 'FireOnce'],
  ['expiry', 'FireOnce'],
  ['idle', 'FireOnce'],
  ['start remembered', 'FireOnce'],
  ['sweep', 'FireOnce'],
])

/** Before and after each skip this share of the time runs normally, so that gossip makes progress. */
const SHARE_RUN = 1 / 2_000
const LEAD_IN_MS_MAX = 30_000
const RECOVERY_MS = 60_000
const STEP_MS = 50
