import type { Random } from '@troupe/actor'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { MemoryLeases } from '@troupe/testkit/spi'
import type { Simulation, SimulationBody } from '@troupe/testkit/simulation'
import { expect } from 'vitest'
import { isServing, SplitBrainWatch } from './split-brain-watch.ts'

/** Whom a strategy is expected to keep of two parts; undefined for nobody. */
export type Expectation = (
  part: readonly SimulatedNode[],
  rest: readonly SimulatedNode[],
) => readonly SimulatedNode[] | undefined

/** The net splits in two for good; who is expected to stay does, all others end, and no news changes it. */
export function cleanSplit(keeps: Expectation): SimulationBody {
  return async (world) => {
    const { network } = world
    const [part, rest] = twoParts(world)

    await played(world, () => network.partition(part, rest), keeps(part, rest) ?? [])
  }
}

/**
 * One link stands still again and again, for as long as is tolerated, before the net splits: its ends are
 * used to silence from each other, and notice later than all others that they are apart.
 */
export function splitAfterSilences(pauseMs: number, keeps: Expectation): SimulationBody {
  return async (world) => {
    const { clock, network, nodes, random } = world
    const draws = random('silences')
    for (let i = 0; i < 10; i++) {
      const undo = network.stall(nodes[0], nodes[1])
      await clock.advance(pauseMs * (0.8 + 0.2 * draws.next()))
      undo()
      await clock.advance(draws.below(300))
    }
    await cleanSplit(keeps)(world)
  }
}

/** Only the way from one part to the other is cut: the outcome is that of a clean split. */
export function oneWaySplit(keeps: Expectation): SimulationBody {
  return async (world) => {
    const { network } = world
    const [part, rest] = twoParts(world)

    await played(
      world,
      () => {
        for (const from of part) for (const to of rest) network.cutOneWay(from, to)
      },
      keeps(part, rest) ?? [],
    )
  }
}

/**
 * A few seconds before it is decided about a cut or a broken link, the net splits in another way, and nobody has
 * noticed yet. The part that is the larger one from then on stays, and loses none of its members: also not the
 * end of a link that has become a part of the cut.
 */
export async function movingCut(world: Simulation): Promise<void> {
  const { clock, network, nodes, random } = world
  const [staying, going] = allButTwo(world)
  await breathe(world)
  const isLink = random('first').next() < 0.5
  const undo = isLink
    ? network.partition(staying.slice(0, 1), going.slice(0, 1))
    : network.partition([...staying.slice(0, 1), ...going], staying.slice(1))
  await clock.until(() => nodes.every(isWorried), '10s', 'news of it on all nodes')
  await clock.advance(20_000 - 2_000 - random('moment').below(3_000))
  network.partition(staying, going)
  undo()

  await clock.until(
    () => going.every(({ isRunning }) => !isRunning),
    '60s',
    `the end of ${names(going)}`,
  )
  await clock.until(() => isOneCluster(staying), '30s', `${names(staying)} on their own`)
}

/**
 * One of the larger part comes to the other side in the very moment of the decision: those who decide count it
 * although it is with the others already, or is before it has heard of the decision. The two others have found
 * each other late and decide later, so they are still there. Whoever stays, there are never two clusters.
 */
export async function cutMovingAtDecision(world: Simulation): Promise<void> {
  const { clock, network, nodes, random } = world
  const [part, rest] = allButTwo(world)
  await breathe(world)
  const undos = [network.partition(part, rest), network.partition(...rest.map((node) => [node]))]
  await clock.until(() => nodes.every(isWorried), '10s', 'news of it on all nodes')
  undos.pop()?.()
  await clock.advance(20_000 - 1_500 + random('moment').below(2_500))
  network.partition(part.slice(0, -1), [...part.slice(-1), ...rest])
  undos.pop()?.()
  await clock.advance('60s')

  expect(isOneCluster(nodes.filter(isServing))).toBe(true)
}

/** The larger part first. */
function allButTwo({
  nodes,
  random,
}: Simulation): [readonly SimulatedNode[], readonly SimulatedNode[]] {
  const order = shuffled(random('parts'), nodes)
  return [order.slice(0, -2), order.slice(-2)]
}

/** It knows of somebody who is unreachable. */
function isWorried({ cluster }: SimulatedNode): boolean {
  return cluster.state.unreachable.length > 0
}

/** Two parts cannot reach each other, but both reach a third one: only that one stays. */
export async function bridge(world: Simulation): Promise<void> {
  const { network, nodes } = world
  const order = shuffled(world.random('parts'), nodes)
  const size = 1 + world.random('bridge').below(nodes.length - 2)
  const middle = order.slice(0, size)
  const ends = order.slice(size)
  const left = ends.slice(0, 1 + world.random('ends').below(ends.length - 1))
  const right = ends.filter((node) => !left.includes(node))

  await played(world, () => network.partition(left, right), middle)
}

/** Links between some pairs of nodes are cut, by letter; who is expected to stay does. */
export function brokenLinks(pairs: readonly string[], staying: string): SimulationBody {
  return async (world) => {
    const { network, nodes } = world
    const breakThem = (): void => {
      for (const [a = '', b = ''] of pairs) network.partition([a], [b])
    }

    await played(
      world,
      breakThem,
      nodes.filter(({ name }) => staying.includes(name)),
    )
  }
}

/** Three parts: at most one of them stays, the one that has the majority alone. */
export async function threeParts(world: Simulation): Promise<void> {
  const { network, nodes, random } = world
  const order = shuffled(random('parts'), nodes)
  const first = 1 + random('first').below(nodes.length - 2)
  const second = 1 + random('second').below(nodes.length - first - 1)
  const parts = [
    order.slice(0, first),
    order.slice(first, first + second),
    order.slice(first + second),
  ]
  const staying = parts.find((part) => part.length * 2 > nodes.length) ?? []

  await played(world, () => network.partition(...parts), staying)
}

/** One node is gone for good, another one comes and goes: nothing is certain for so long that all end. */
export async function unstable(world: Simulation): Promise<void> {
  const { network, nodes, clock } = world
  const [a, b, c, d, e] = nodes
  await breathe(world)

  network.partition([e], [a, b, c, d])
  for (let i = 0; i < 8 && nodes.some(isServing); i++) {
    const undo = network.partition([d], [a, b, c])
    await clock.advance('9s')
    undo()
    await clock.advance('5s')
  }

  expect(nodes.filter(isServing).map(({ name }) => name)).toEqual([])
}

/** Splits that are over before anybody decides, one after the other, and links that break: nobody goes. */
export async function shortSplits(world: Simulation): Promise<void> {
  const { cluster, network, clock, random } = world
  const watch = new SplitBrainWatch(world)
  const draws = random('splits')
  await breathe(world)

  for (let i = 0; i < 5; i++) {
    const [part, rest] = twoParts(world, `parts ${i}`)
    const isOneWay = draws.next() < 0.3
    const undo = isOneWay
      ? network.cutOneWay(part[0] ?? '', rest[0] ?? '')
      : network.partition(part, rest)
    await clock.advance(draws.below(20_000))
    undo()
    network.breakLinks()
    await clock.advance(8_000 + draws.below(8_000))
  }
  await clock.until(() => cluster.isFormed(), '30s', 'all together again')

  expect(cluster.nodes.map(({ incarnation }) => incarnation)).toEqual([1, 1, 1, 1, 1])
  watch.check()
}

/**
 * Anything between two or three parts: clean or one-way, with or without a bridge, coming and going.
 * Whatever happens, there are never two clusters for longer than it may take to decide.
 */
export async function anySplit(world: Simulation): Promise<void> {
  const { network, nodes, clock, random } = world
  const watch = new SplitBrainWatch(world, UNSTABLE_MARGIN_MS)
  const draws = random('any')
  await breathe(world)

  const lasting = draws.next() < 0.5
  for (let i = 0; i < (lasting ? 1 : 6); i++) {
    const undos = cuts(world, draws)
    await clock.advance(lasting ? 75_000 : 2_000 + draws.below(20_000))
    if (lasting) break
    for (const undo of undos) undo()
    await clock.advance(draws.below(10_000))
  }
  network.heal()
  await clock.advance('60s')

  const serving = nodes.filter(isServing)
  for (const node of serving) {
    const up = node.cluster.state.members.map((member) => member.node.address)
    expect(up.sort()).toEqual(serving.map(({ address }) => address).sort())
  }
  watch.check()
}

/** Some cuts at the same time. */
function cuts({ network, nodes }: Simulation, draws: Random): (() => void)[] {
  const order = shuffled(draws, nodes)
  const size = 1 + draws.below(order.length - 1)
  const [part, rest] = [order.slice(0, size), order.slice(size)]
  const kind = draws.below(4)
  if (kind === 0) return [network.partition(part, rest)]
  if (kind === 1) return part.flatMap((a) => rest.map((b) => network.cutOneWay(a, b)))
  // With a bridge, which must not be the only node of its side.
  if (kind === 2 && rest.length > 1) return [network.partition(part, rest.slice(1))]
  if (kind === 2) return [network.partition(part.slice(1), rest)]
  // Some links only, but at least one.
  const links = part.flatMap((a) => rest.map((b) => [[a], [b]]))
  const drawn = links.filter(() => draws.next() < 0.5)
  return (drawn.length > 0 ? drawn : links.slice(0, 1)).map((ends) => network.partition(...ends))
}

// ---- leases ----

/** Where the nodes of the simulations with a lease ask for it. */
export const leases = new MemoryLeases()

/** A clean split; some may not be able to ask for the lease. Who is expected to stay does. */
export function leaseSplit(
  cutOff: 'Nobody' | 'Larger' | 'All',
  how: 'Fails' | 'IsSilent' = 'Fails',
): SimulationBody {
  return async (world) => {
    const { network, nodes, clock } = world
    leases.reset()
    const [part, rest] = twoParts(world)
    const [larger, smaller] = part.length > rest.length ? [part, rest] : [rest, part]
    const unable = { Nobody: [], Larger: larger, All: nodes }[cutOff]
    for (const { address } of unable) leases.cutOff(address, how)
    const staying = { Nobody: larger, Larger: smaller, All: [] }[cutOff]

    await played(world, () => network.partition(part, rest), staying)

    const holder = nodes.find(({ address }) => address === leases.holder)
    if (staying.length > 0) expect(staying).toContain(holder)
    await clock.advance('60s')
    expect(leases.holder).toBeUndefined()
  }
}

// ---- playing ----

/** Something happens to the net for good; those who are expected to stay do and are one cluster, all others end. */
async function played(
  world: Simulation,
  happen: () => unknown,
  staying: readonly SimulatedNode[],
): Promise<void> {
  const { clock, network, nodes } = world
  const watch = new SplitBrainWatch(world)
  await breathe(world)
  const going = nodes.filter((node) => !staying.includes(node))

  happen()
  await clock.until(
    () => going.every(({ isRunning }) => !isRunning),
    '45s',
    `the end of ${names(going)}`,
  )
  await clock.until(() => isOneCluster(staying), '30s', `${names(staying)} on their own`)
  network.heal()
  await clock.advance('20s')

  expect(isOneCluster(staying)).toBe(true)
  watch.check()
}

function isOneCluster(part: readonly SimulatedNode[]): boolean {
  const expected = names(part)
  return part.every((node) => {
    if (!isServing(node)) return false
    const { members, unreachable } = node.cluster.state
    return (
      unreachable.length === 0 &&
      members.map(({ node: each }) => each.address[0]).join() === expected
    )
  })
}

function names(nodes: readonly SimulatedNode[]): string {
  return nodes
    .map(({ name }) => name)
    .sort()
    .join()
}

/** Some time, so that what follows meets the cluster at any point of its rounds. */
async function breathe({ clock, random }: Simulation): Promise<void> {
  await clock.advance(random('breath').below(3_000))
}

/** All nodes in two parts. */
function twoParts(
  { nodes, random }: Simulation,
  purpose = 'parts',
): [readonly SimulatedNode[], readonly SimulatedNode[]] {
  const order = shuffled(random(purpose), nodes)
  const size = 1 + random(`${purpose}, size`).below(nodes.length - 1)
  return [order.slice(0, size), order.slice(size)]
}

function shuffled<T>(draws: Random, items: readonly T[]): T[] {
  const left = [...items]
  return items.map(() => left.splice(draws.below(left.length), 1)[0] as T)
}

/** Both sides may come to a stable picture at different times, and the last resort takes its own. */
const UNSTABLE_MARGIN_MS = 45_000
