import { Behaviors } from '@troupe/actor'
import { ShardedDaemonProcess } from '@troupe/sharding'
import { faults, type Simulation } from '@troupe/testkit/simulation'
import { InstanceLog } from '../sharding/instance-log.ts'

/**
 * Some work is divided among workers, and now and then divided anew, while links break, the cluster is split,
 * and nodes crash and come back. Throws when two instances of a worker live at the same time, when workers of
 * two divisions do, and when not exactly those that should be there run soon after all is well again.
 */
export async function dividedWork(world: Simulation): Promise<void> {
  const { nodes, clock, cluster, random } = world
  const log = new InstanceLog(
    () => nodes,
    () => clock.now,
  )
  const mixed: string[] = []
  const processes = new Map<string, ShardedDaemonProcess>()
  await world.onStart((node) => {
    const process = ShardedDaemonProcess.init<never>(node.system, {
      name: 'import',
      count: 4,
      settings: { shards: 20, rebalanceMs: 2_000, restartAfterMs: 1_000, handOffTimeoutMs: 3_000 },
      behavior: ({ index, count, epoch }) => {
        const others = liveWorkers(log).filter((id) => !id.endsWith(` of ${count}`))
        if (others.length > 0) mixed.push(`${index} of ${count} starts beside ${others.join()}`)
        const instance = log.started(node, `${index} of ${count}`, epoch)
        return Behaviors.receive(
          () => Behaviors.same,
          (signal) => {
            if (signal.type === 'PostStop') log.ended(instance)
            return Behaviors.same
          },
        )
      },
    })
    processes.set(node.name, process)
  })

  const draws = random('divisions')
  let isOver = false
  const managing = (async () => {
    while (!isOver) {
      await clock.advance(2_000 + draws.below(8_000))
      const running = nodes.filter(({ isStarted }) => isStarted)
      const manager = running[draws.below(running.length)]
      const rescaled = processes
        .get(manager?.name ?? '')
        ?.rescale(1 + draws.below(8), { timeoutMs: 1_000 })
      // It may take effect although nobody confirms it in time. It never settles if its process ends first.
      if (rescaled !== undefined) await manager?.whileRunning(rescaled).catch(() => {})
    }
  })()
  await faults.play(world, faults.plan(random('faults'), { nodes, duration: '25s' }))
  await clock.until(() => cluster.isFormed(), '120s', 'a cluster of all nodes')
  isOver = true
  await managing
  await clock.advance('20s')

  if (log.violations.length > 0) throw new Error(log.violations.join('\n'))
  if (mixed.length > 0) throw new Error(mixed.join('\n'))
  const counts = new Set([...processes.values()].map(({ count }) => count))
  const [count = 0] = counts
  const wanted = Array.from({ length: count }, (_, index) => `${index} of ${count}`)
  const live = liveWorkers(log)
  if (counts.size !== 1 || live.join() !== wanted.join()) {
    throw new Error(`${live.join()} run; wanted are ${[...counts].join(' or ')}`)
  }
}

function liveWorkers(log: InstanceLog): readonly string[] {
  const ids = new Set(log.instances.map(({ id }) => id))
  return [...ids].filter((id) => log.liveOf(id).length > 0).sort()
}
