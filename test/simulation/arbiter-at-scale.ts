import type { SimulatedNode } from '@troupe/testkit/cluster'
import { expect } from 'vitest'
import { arbitrated } from './arbiter.ts'

export const NODES = 30

type Run = Awaited<ReturnType<typeof arbitrated>>

const crash = (_: Run, victims: SimulatedNode[]) => victims.forEach((node) => node.crash())

const partition = ({ cluster }: Run, victims: SimulatedNode[]) =>
  void cluster.network.partition(
    victims,
    cluster.nodes.filter((node) => !victims.includes(node)),
  )

function loseZone(run: Run, victims: SimulatedNode[]) {
  partition(run, victims)
  for (const node of victims) run.store.cut.add(node)
}

/** Each fault hits the oldest nodes, and so the shard coordinator and the singleton. */
export const FAULTS = {
  '1 node crashes': [1, crash],
  '20 nodes crash': [20, crash],
  '10 nodes are cut off from the others and the store': [10, loseZone],
  '14 nodes are cut off from the others': [14, partition],
} as const

export type Fault = keyof typeof FAULTS

/** The time until the singleton and all entities reply again, and the requests to the store a second. */
export async function failoverAtScale(fault: Fault, seed: number, nodes = NODES) {
  const run = await arbitrated(nodes, seed)
  const { clock, cluster, store, byAge } = run
  const [count, inject] = FAULTS[fault]
  const survivors = byAge.slice(count)
  const rates: number[] = []
  const sample = (before: number): void =>
    cluster.world.after(1_000, () => {
      rates.push(store.requests - before)
      sample(store.requests)
    })
  sample(store.requests)
  await clock.advance(3_001)
  const idleRate = rates.reduce((sum, rate) => sum + rate) / rates.length

  const faultAt = clock.now
  inject(run, byAge.slice(0, count))
  const owners = await run.owners(survivors.at(-1))
  const failoverMs = clock.now - faultAt
  await clock.advance('15s')

  expect(failoverMs).toBeLessThan(15_000)
  const names = (nodes: SimulatedNode[]) => nodes.map(({ name }) => name).sort()
  expect(cluster.isFormed(names(survivors))).toBe(true)
  expect(await run.owners(survivors[0])).toEqual(owners)
  run.end()
  return { failoverMs, idleRate, peakRate: Math.max(...rates) }
}
