import { DistributedData } from '@troupe/replicator'
import { ClusterSharding, type Shards } from '@troupe/sharding'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { type FaultKind, faults, type Simulation } from '@troupe/testkit/simulation'
import { InstanceLog } from '../sharding/instance-log.ts'
import { Books, type LedgerCommand, ledgerOn } from '../sharding/ledger.ts'

export interface RememberedOptions {
  /** What may go wrong. Default: links, splits and crashes, as `faults.plan` has it. */
  readonly kinds?: readonly FaultKind[]
  /** Plants a bug on a node, before sharding starts there. */
  readonly plant?: (node: SimulatedNode) => void
}

/**
 * Some entities stay, others ask to end now and then, while links break, the cluster is split and
 * nodes crash. When all is well again, those that stay run without anybody's doing;
 * those that have ended then stay away, also when all nodes crash at once and start again. Never has an
 * entity two live instances.
 */
export async function staysRemembered(
  world: Simulation,
  { kinds, plant }: RememberedOptions = {},
): Promise<void> {
  const { nodes, clock, cluster, random } = world
  const log = new InstanceLog(
    () => nodes,
    () => clock.now,
  )
  const books = new Books()
  const shards = new Map<string, Shards<LedgerCommand>>()
  await world.onStart((node) => {
    plant?.(node)
    const durable = { keys: ['shard-*'], store: new MemoryStore(node.disk) }
    DistributedData.start(node.system, { durable })
    const type = ledgerOn(node, { log, books })
    shards.set(node.name, ClusterSharding.get(node.system).start(type, OPTIONS))
  })
  const running = (): readonly string[] =>
    [...STAYING, ...GOING].filter((id) => log.liveOf(id).length > 0)
  const check = (): void => {
    if (log.violations.length > 0) throw new Error(log.violations.join('\n'))
  }
  const runs = async (ids: readonly string[]): Promise<void> => {
    await clock.until(
      () => ids.every((id) => log.liveOf(id).length > 0),
      '30s',
      'all that stay run',
    )
  }
  const draws = random('traffic')
  for (const id of STAYING) shards.get('a')?.entityRef(id).tell({ type: 'Note', from: 'a', n: 0 })
  await runs(STAYING)
  let isOver = false
  const traffic = (async () => {
    while (!isOver) {
      await clock.advance(20 + draws.below(180))
      for (const node of nodes.filter(({ isStarted }) => isStarted)) {
        const ref = shards.get(node.name)?.entityRef(GOING[draws.below(GOING.length)] ?? '')
        ref?.tell(draws.below(3) === 0 ? { type: 'Rest' } : { type: 'Note', from: 'x', n: 0 })
      }
      check()
    }
  })()
  const plan = faults.plan(random('faults'), {
    nodes,
    duration: '20s',
    ...(kinds === undefined ? {} : { kinds }),
  })
  await Promise.race([traffic, faults.play(world, plan)])
  isOver = true
  await traffic
  await clock.until(() => cluster.isFormed(), '120s', 'a cluster of all nodes')

  await runs(STAYING)
  // What is still under way to those that shall end would start them again.
  await clock.advance('2s')
  for (const id of GOING) shards.get('a')?.entityRef(id).tell({ type: 'Rest' })
  await clock.until(() => running().length === STAYING.length, '20s', 'entities end that ask to')
  // A request that a slow disk has taken may hang for minutes, and what has ended is stored after it.
  await clock.advance(kinds?.includes('Disk') === true ? '3m' : '5s')
  for (const node of nodes) node.crash()
  await cluster.form()
  await runs(STAYING)
  await clock.advance('5s')
  check()
  const tooMany = running().filter((id) => GOING.includes(id))
  if (tooMany.length > 0) throw new Error(`back without being asked: ${tooMany.join(', ')}`)
}

const STAYING = Array.from({ length: 10 }, (_, i) => `staying-${i}`)
const GOING = Array.from({ length: 10 }, (_, i) => `going-${i}`)
const OPTIONS = {
  rememberEntities: true,
  settings: { shards: 10, rebalanceMs: 2_000, handOffTimeoutMs: 3_000, restartAfterMs: 1_000 },
}
