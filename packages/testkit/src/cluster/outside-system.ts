import { ActorSystem, Behaviors } from '@troupe/actor'
import { registerWireValue, type WireValue } from '@troupe/cluster/spi'
import { MemoryDisk } from '../memory-disk.ts'
import { OUTSIDE_NODE } from './message-log.ts'
import type { TestCluster } from './test-cluster.ts'
import { traceLogger } from './trace.ts'
import { WALL_START_MS, WallClock } from './wall-clock.ts'

/**
 * Starts an actor system for a test's probes and asks. It belongs to no node, so it outlives every crash. Its refs
 * cross links as numbers, and messages to them are delivered within the process.
 */
export async function startOutsideSystem(
  cluster: TestCluster,
): Promise<{ readonly system: ActorSystem; stop(): void }> {
  const { world } = cluster
  const machine = { name: OUTSIDE_NODE, disk: new MemoryDisk(), wall: new WallClock(WALL_START_MS) }
  const platform = world.platformFor(machine, 1)
  const logger = traceLogger(world.trace, OUTSIDE_NODE)
  const system = ActorSystem.create(Behaviors.empty, OUTSIDE_NODE, {
    platform,
    logger,
    observer: {},
  })
  const refs: OutsideRef[] = []
  outsideSystems.add(system)
  sentRefs.set(system, refs)
  await cluster.onStart((node) => sentRefs.set(node.system, refs))
  const unfollow = world.messages.follow(system, OUTSIDE_NODE, () => true)
  return {
    system,
    stop() {
      platform.end()
      unfollow()
    },
  }
}

/** A probe, or the reply address of an ask. */
interface OutsideRef {
  readonly system: ActorSystem
}

const outsideSystems = new WeakSet<ActorSystem>()
/** The test's refs that have been serialized. All systems of a test share one list. */
const sentRefs = new WeakMap<ActorSystem, OutsideRef[]>()

registerWireValue<OutsideRef>({
  name: 'OutsideRef',
  Class: {
    [Symbol.hasInstance]: (value: OutsideRef) =>
      'tellSystem' in value && outsideSystems.has(value.system),
  } as WireValue<OutsideRef>['Class'],
  write: (ref) => (sentRefs.get(ref.system) as OutsideRef[]).push(ref) - 1,
  read: (index, system) => sentRefs.get(system)?.[index as number] as OutsideRef,
})
