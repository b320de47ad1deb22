import type { SimulatedNode } from '@troupe/testkit/cluster'
import { type FaultKind, type FaultPlan, faults, type Simulation } from '@troupe/testkit/simulation'
import { SingletonWatch } from '../cluster/singleton-watch.ts'

/**
 * `plan`: what goes wrong, instead of what is drawn.
 *
 * A singleton on all nodes is told things while links break, the cluster is split, nodes crash, leave and
 * come back. Throws as soon as two instances are live at the same time or an epoch does not grow, and
 * when it does not answer every node soon after all is well again.
 */
export async function oneSingleton(
  world: Simulation,
  { kinds, plan: given }: { kinds?: readonly FaultKind[]; plan?: FaultPlan } = {},
): Promise<void> {
  const { nodes, clock, cluster, random } = world
  const watch = new SingletonWatch()
  await world.onStart((node) => watch.initOn(node, { stopsAfterMs: 300 }))
  const draws = random('traffic')
  let isOver = false
  const traffic = (async () => {
    while (!isOver) {
      await clock.advance(100 + draws.below(400))
      // A new cluster takes its first epoch from the clock of its first node, which may have been set back.
      if (kinds?.includes('ClockJump') === true && !nodes.some(isMember)) watch.forgetEpoch()
      for (const node of nodes) {
        if (node.isStarted) watch.tell(node, { type: 'Note', text: 'hello' })
      }
      const node = nodes[draws.below(nodes.length)]
      if (node?.isStarted === true && draws.below(60) === 0) node.cluster.leave()
      if (watch.violations.length > 0) throw new Error(watch.violations.join('\n'))
    }
  })()
  const drawn = faults.plan(random('faults'), {
    nodes,
    duration: '40s',
    ...(kinds === undefined ? {} : { kinds }),
  })
  await Promise.race([traffic, faults.play(world, given ?? drawn)])
  await Promise.race([
    traffic,
    clock.until(
      () => {
        for (const node of nodes) if (node.isStarted) node.supervise('1s')
        return cluster.isFormed()
      },
      '120s',
      'a cluster of all nodes',
    ),
  ])
  isOver = true
  await traffic
  await clock.advance('10s')

  const answers = new Set(await Promise.all(nodes.map((node) => watch.where(node))))
  if (answers.size !== 1) throw new Error(`it answers from ${[...answers].join(' and ')}`)
  if (watch.violations.length > 0) throw new Error(watch.violations.join('\n'))
  if (watch.notes.length < NOTES_MIN) throw new Error(`only ${watch.notes.length} notes were heard`)
}

function isMember(node: SimulatedNode): boolean {
  return node.isStarted && !node.cluster.isShutDown && node.cluster.selfMember !== undefined
}

const NOTES_MIN = 50
