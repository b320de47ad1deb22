import type { CrdtType } from '@troupe/crdt'
import { LWWMap } from '@troupe/crdt'
import {
  DistributedData,
  type Key,
  keyOf,
  LWWMapKey,
  type ReadConsistency,
  readMajority,
  type WriteConsistency,
  writeMajority,
} from '@troupe/replicator'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { Simulation } from '@troupe/testkit/simulation'
import { isInAction, MinorityFaults } from './minority-faults.ts'
import { RemovalOracle, type ShownMap, unlessCrashed } from './removal-oracle.ts'
import { ignoring } from './replicator-errors.ts'

/** A map, or something that claims to be one. */
export interface CreativeMap extends ShownMap {
  put(key: string, value: number): void
  remove(key: string): void
}

export interface RemovalOptions {
  /** The type under test. Default: the real map. */
  readonly mapType?: CrdtType<CreativeMap>
  /** How removals are written. Default: to a majority. */
  readonly removal?: WriteConsistency
  /**
   * The wall clocks of the nodes are up to 5 s off, fast or slow, and step now and then. What is removed was
   * acknowledged by a majority before, and whoever removes it reads from a majority first. Default false.
   */
  readonly areClocksOff?: boolean
  /** What is read before a removal when clocks are off. Default: a majority. */
  readonly readFirst?: ReadConsistency
  /** Hears how many removals were acknowledged. */
  readonly onEnd?: (removals: number) => void
}

/**
 * Five nodes put creatives and, later, remove each of them once, while links break, the cluster is
 * split, and never more than a minority is down or catching up. Throws when something that was removed
 * with the acknowledgement of a majority is seen again: in a majority read, on a node that had seen it
 * go, a gossip interval later on a node that could hear from the one that removed it, and at the end anywhere.
 */
export async function removalsLast(
  world: Simulation,
  {
    mapType = LWWMap as unknown as CrdtType<CreativeMap>,
    removal = writeMajority({ timeoutMs: 800 }),
    areClocksOff = false,
    readFirst = readMajority({ timeoutMs: 800 }),
    onEnd = () => {},
  }: RemovalOptions = {},
): Promise<void> {
  const { nodes, clock, onStart, random } = world
  await onStart((node: SimulatedNode) => DistributedData.start(node.system, { types: [mapType] }))
  const creatives = keyOf<CreativeMap, CreativeMap>('creatives', mapType)
  const oracle = new RemovalOracle(creatives, world)
  const draws = random('takedowns')
  const faults = new MinorityFaults(world)
  let isOver = false
  const isGoingOn = (): boolean => !isOver && oracle.violations.length === 0
  const stepping = areClocksOff ? setClocksOff(world, isGoingOn) : undefined
  const anyNode = (): SimulatedNode => pick(nodes, draws.below(nodes.length))

  /** Resolves to true when the puts are such that a removal from now on has to beat them. */
  const isPut = async (id: string): Promise<boolean> => {
    for (let puts = 1 + draws.below(3); puts > 0; puts--) {
      const node = anyNode()
      const data = isInAction(node) ? DistributedData.get(node.system) : undefined
      // Some puts nobody else hears of for a while. Those by clocks that are ahead most have to have.
      if (!areClocksOff) void data?.update(creatives, (map) => map.put(id, 1))
      else if (data !== undefined && !(await isPutForMost(node, creatives, id, clock))) return false
      await clock.advance(draws.below(400))
    }
    // Later than every put also by a wall clock that shows every fifteenth millisecond only: against a put
    // it has not seen, time decides.
    await clock.advance(20)
    return true
  }
  const takedown = async (id: string): Promise<void> => {
    while (isGoingOn() && !oracle.isRemoved(id)) {
      const node = anyNode()
      if (isInAction(node)) {
        const running = node.incarnation
        const removing = DistributedData.get(node.system).update(
          creatives,
          (map) => map.remove(id),
          { consistency: removal, ...(areClocksOff && { readFirst }) },
        )
        const reply = await unlessCrashed(
          removing.catch(ignoring('READ_FAILED')),
          node,
          running,
          clock,
        )
        if (reply?.type === 'UpdateSuccess') oracle.removed(id, node)
      }
      await clock.advance(50 + draws.below(500))
    }
  }
  const takedowns = Array.from({ length: TAKEDOWNS }, async (_, i) => {
    await clock.advance(draws.below(7_000))
    for (let number = i; isGoingOn(); number += TAKEDOWNS) {
      const id = `creative-${number}`
      if (await isPut(id)) return takedown(id)
    }
  })
  const watching = (async () => {
    while (isGoingOn()) {
      await clock.advance(20)
      oracle.look()
    }
  })()
  const reading = (async () => {
    while (isGoingOn()) {
      await clock.advance(200 + draws.below(500))
      await oracle.readFrom(anyNode())
    }
  })()

  await faults.play(10_000)
  await Promise.all(takedowns)
  if (isGoingOn()) await clock.advance('5s')
  isOver = true
  await Promise.all([watching, reading, stepping])
  oracle.lookAtTheEnd()
  if (oracle.violations.length > 0) throw new Error(oracle.violations.join('; '))
  onEnd(oracle.count)
}

/**
 * Three of five nodes hear of removals, of what only the fifth has. The fourth never had it, and meets two of
 * the three after the one that removed it has died, and the fifth when all three are dead.
 */
export async function removalOutlivesItsMajority(world: Simulation): Promise<void> {
  const { nodes, clock, network, onStart } = world
  const [a, b, c, d, e] = nodes as [
    SimulatedNode,
    SimulatedNode,
    SimulatedNode,
    SimulatedNode,
    SimulatedNode,
  ]
  await onStart((node: SimulatedNode) => DistributedData.start(node.system))
  await clock.until(() => nodes.every(isInAction), '30s', 'all nodes complete')
  const dataOf = ({ system }: SimulatedNode): DistributedData => DistributedData.get(system)
  const healFourth = network.partition([a, b, c], [d])
  const healFifth = network.partition([a, b, c, d], [e])
  void dataOf(e).update(Prices, (prices) => prices.put('late', 1))
  await clock.advance(100)
  const consistency = writeMajority({ timeoutMs: 800 })
  const removed = await dataOf(a).update(Prices, (prices) => prices.remove('late'), { consistency })
  if (removed.type !== 'UpdateSuccess') throw new Error(`the removal: ${removed.type}`)
  a.crash()
  healFourth()
  await clock.advance('20s')
  b.crash()
  await clock.advance('1s')
  c.crash()
  healFifth()
  await clock.advance('20s')
  for (const node of [d, e]) {
    if (dataOf(node).read(Prices)?.has('late') === true)
      throw new Error(`it is back on ${node.name}`)
  }
}

/**
 * Puts `id` on `node`, and resolves to true when most have it; to false when the node has crashed before, so that
 * nobody knows who has it.
 */
async function isPutForMost(
  node: SimulatedNode,
  key: Key<CreativeMap, CreativeMap>,
  id: string,
  clock: Simulation['clock'],
): Promise<boolean> {
  const { incarnation } = node
  const data = DistributedData.get(node.system)
  const consistency = writeMajority({ timeoutMs: 800 })
  let write = (map: CreativeMap): void => map.put(id, 1)
  for (;;) {
    const reply = await unlessCrashed(
      data.update(key, write, { consistency }),
      node,
      incarnation,
      clock,
    )
    if (reply?.type !== 'UpdateTimeout') return reply?.type === 'UpdateSuccess'
    // From now on it only asks whether they have got it.
    write = () => {}
    // A node that is shutting down replies at once, so a retry without a pause would stop virtual time.
    await clock.advance(20)
    if (!node.isRunning || node.incarnation !== incarnation) return false
  }
}

/** The wall clocks are wrong by up to 5 s in each direction, and now and then one is set to another such time. */
async function setClocksOff(
  { nodes, clock, random }: Simulation,
  isGoingOn: () => boolean,
): Promise<void> {
  const draws = random('clocks')
  const errors = new Map<SimulatedNode, number>()
  const set = (node: SimulatedNode): void => {
    const error = draws.below(2 * CLOCK_ERROR_MS + 1) - CLOCK_ERROR_MS
    node.jumpWall(error - (errors.get(node) ?? 0))
    errors.set(node, error)
  }
  nodes.forEach(set)
  while (isGoingOn()) {
    await clock.advance(200 + draws.below(2_000))
    set(pick(nodes, draws.below(nodes.length)))
  }
}

function pick<T>(items: readonly T[], index: number): T {
  return items[index] as T
}

const TAKEDOWNS = 12
const CLOCK_ERROR_MS = 5_000
const Prices = LWWMapKey.create<string, number>('prices')
