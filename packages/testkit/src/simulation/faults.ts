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

/** What a play needs: a simulation has it, and so has a test cluster. */
export interface Stage {
  /** Who may be hit. */
  readonly nodes: readonly SimulatedNode[]
  /** What may be cut, slowed and broken. */
  readonly network: SimulatedNetwork
  /** In whose time the plan plays. */
  readonly clock: VirtualClock
}

/**
 * Plays a plan: the faults begin and end as planned, and after `durationMs` everything is healed and
 * every node runs again; only a wall clock that has jumped stays where it is. Nodes that end by
 * themselves (downed by the others) are started again two seconds later, during the play and after it.
 * Resolves when all nodes have been started; they still have to find together:
 * `clock.until(() => cluster.isFormed())`.
 *
 * With a `core` in the plan only the nodes of the core are healed: the others die at the end and stay
 * dead, and the core has to do without them: `cluster.isFormed(core)`.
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

/** Cuts now, mends half a period later, and so on, until it is ended. */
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
  // It only fails when the whole world does, and then the play fails as well.
  flap().catch(() => undefined)
  return () => {
    isOver = true
    undo()
  }
}

/**
 * Cuts off one node after the other during the first half, and has them back one by one during the second.
 * Source: the swizzle-clogging of FoundationDB's simulator, which found bugs there that nothing else did.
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
  // It only fails when the whole world does, and then the play fails as well.
  swizzling().catch(() => undefined)
  return () => {
    isOver = true
    for (const undo of undos.values()) undo()
  }
}

/** Random faults: `plan` draws them, `play` lets them happen; `kinds` are all there are. */
export const faults: {
  readonly plan: typeof drawPlan
  readonly play: typeof play
  readonly kinds: readonly FaultKind[]
} = { plan: drawPlan, play, kinds: ALL_KINDS }
