import type { SimulatedNetwork } from '../cluster/simulated-network.ts'
import { type SimulatedNode, unlessEnded } from '../cluster/simulated-node.ts'
import type { VirtualClock } from '../cluster/test-cluster.ts'
import {
  ALL_KINDS,
  drawPlan,
  type Fault,
  type FaultKind,
  type FaultPlan,
  RESTART_MS,
} from './fault-plan.ts'
import { bookOf } from './story-book.ts'
import { outOfRange } from '@troupe/actor/spi'

/** The target of a fault plan: a `Simulation` or `TestCluster`. */
export interface Stage {
  /** The nodes that faults may affect. */
  readonly nodes: readonly SimulatedNode[]
  /** The network that receives link faults. */
  readonly network: SimulatedNetwork
  /** The clock that schedules the faults. */
  readonly clock: VirtualClock
}

/**
 * Runs a fault plan. After `durationMs`, it heals all faults and restarts all stopped nodes; only wall clock offsets
 * remain. Nodes that terminate by themselves, as when downed, restart two seconds later, even after the plan. Resolves
 * once all nodes have started. To await the cluster, use `clock.until(() => cluster.isFormed())`.
 *
 * If the plan has a `core`, the other nodes crash permanently at the end; use `cluster.isFormed(core)`.
 */
async function play({ nodes, network, clock }: Stage, drawn: FaultPlan): Promise<void> {
  const { faults: planned, durationMs: length, core } = bookOf(network)?.plan(drawn) ?? drawn
  const starts: Promise<void>[] = []
  for (const node of nodes) node.supervise(RESTART_MS)
  const nodeOf = (name: string): SimulatedNode => {
    const node = nodes.find((each) => each.name === name)
    if (node === undefined) throw outOfRange(`there is no node ${name}`)
    return node
  }
  const whileRunning = (name: string, hit: (node: SimulatedNode) => () => void): (() => void) => {
    const node = nodeOf(name)
    return node.isRunning ? hit(node) : () => {}
  }
  const begin = (fault: Fault): (() => void) => {
    switch (fault.type) {
      case 'Partition':
        return network.partition(...fault.groups)
      case 'OneWayCut':
        return network.cutOneWay(fault.from, fault.to)
      case 'Slow':
        return network.delay(fault.delay, fault.a, fault.b)
      case 'BreakLinks':
        network.breakLinks(fault.a, fault.b)
        return () => {}
      case 'ClockJump':
        nodeOf(fault.node).jumpWall(fault.byMs)
        return () => {}
      case 'Bridge':
        return network.bridge(fault.left, fault.right)
      case 'Flapping':
        return flapping(network, clock, fault)
      case 'Swizzle':
        return swizzle({ nodes, network, clock }, fault)
      case 'Stall':
        return network.stall(fault.a, fault.b)
      case 'HalfOpen':
        return network.halfOpen(fault.at, fault.unaware)
      case 'Refuse':
        return network.refuse(fault.from, fault.to)
      case 'Bandwidth':
        return network.limitBandwidth(fault.bytesPerSecond, fault.a, fault.b)
      case 'SlowReader':
        return network.slowReader(fault.bytesPerSecond, fault.node)
      case 'ClockDrift':
        return nodeOf(fault.node).driftWall(fault.partsPerMillion)
      case 'ClockFreeze':
        return nodeOf(fault.node).freezeWall()
      case 'Disk':
        return nodeOf(fault.node).troubleDisk(fault.trouble)
      case 'Pause':
        return whileRunning(fault.node, (node) => node.pause())
      case 'SlowNode':
        return whileRunning(fault.node, (node) => node.slow(fault.turnMs))
      case 'Crash': {
        const node = nodeOf(fault.node)
        node.crash({ losesDisk: fault.losesDisk })
        return () => {
          if (!node.isRunning) starts.push(node.start().catch(unlessEnded))
        }
      }
      default:
        return fault satisfies never
    }
  }
  const happen = async (fault: Fault): Promise<void> => {
    await clock.advance(fault.atMs)
    const end = begin(fault)
    if ('forMs' in fault) await clock.advance(fault.forMs)
    end()
  }
  await Promise.all([clock.advance(length), ...planned.map(happen)])
  network.heal()
  for (const node of nodes) {
    if (core?.includes(node.name) === false) node.crash()
    else if (!node.isRunning) starts.push(node.start().catch(unlessEnded))
  }
  await Promise.all(starts)
}

/** Toggles a partition every half period. Returns a function that ends it. */
function flapping(
  network: SimulatedNetwork,
  clock: VirtualClock,
  { groups, periodMs, forMs }: Fault & { readonly type: 'Flapping' },
): () => void {
  let isOver = false
  let undo = network.partition(...groups)
  const flap = async (): Promise<void> => {
    for (let atMs = periodMs / 2, isCut = true; atMs < forMs; atMs += periodMs / 2) {
      await clock.advance(periodMs / 2)
      if (isOver) return
      isCut = !isCut
      if (isCut) undo = network.partition(...groups)
      else undo()
    }
  }
  // This rejects only if the simulation fails, which `play` already reports.
  flap().catch(() => undefined)
  return () => {
    isOver = true
    undo()
  }
}

/**
 * Isolates nodes one by one during the fault's first half, and reconnects them during the second.
 * Source: swizzle-clogging in FoundationDB's simulator, where it found otherwise undetected bugs.
 */
function swizzle(
  { nodes, network, clock }: Stage,
  { cuts, mends, forMs }: Fault & { readonly type: 'Swizzle' },
): () => void {
  let isOver = false
  const undos = new Map<string, () => void>()
  const stepMs = forMs / (cuts.length + mends.length)
  const swizzling = async (): Promise<void> => {
    for (const name of cuts) {
      undos.set(name, network.isolate(name, nodes))
      await clock.advance(stepMs)
      if (isOver) return
    }
    for (const name of mends) {
      undos.get(name)?.()
      await clock.advance(stepMs)
      if (isOver) return
    }
  }
  // This rejects only if the simulation fails, which `play` already reports.
  swizzling().catch(() => undefined)
  return () => {
    isOver = true
    for (const undo of undos.values()) undo()
  }
}

/** Random fault injection: `plan` generates a schedule, `play` runs it, and `kinds` lists all fault types. */
export const faults: {
  readonly plan: typeof drawPlan
  readonly play: typeof play
  readonly kinds: readonly FaultKind[]
} = { plan: drawPlan, play, kinds: ALL_KINDS }
