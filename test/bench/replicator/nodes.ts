import { ActorSystem, Behaviors, nodePlatform } from '@troupe/actor'
import { Cluster, localClusterSettings } from '@troupe/cluster'
import { DistributedData } from '@troupe/replicator'
import { silence } from '../harness/bench-system.ts'
import { verify } from '../harness/measure.ts'
import { memoryNetwork } from '../memory-network.ts'

/** Systems of one process that are one cluster. */
export class Nodes {
  readonly #count: number
  #systems: readonly ActorSystem[] = []

  constructor(count: number) {
    this.#count = count
  }

  async open(): Promise<void> {
    const network = memoryNetwork()
    const hosts = Array.from({ length: this.#count }, (_, i) => `node-${i}`)
    this.#systems = hosts.map(() =>
      ActorSystem.create(Behaviors.empty, 'bench', {
        platform: { ...nodePlatform(), network },
        logger: silence,
      }),
    )
    const clusters = await Promise.all(
      hosts.map((host, i) =>
        Cluster.start(this.#systems[i] as ActorSystem, {
          ...localClusterSettings(),
          host,
          port: 1,
          seeds: hosts.map((each) => `${each}:1`),
          secret: 'the secret of the benchmarks',
        }),
      ),
    )
    for (const system of this.#systems) DistributedData.start(system)
    await Promise.all(clusters.map((cluster) => cluster.whenUp({ timeoutMs: 30_000 })))
    await Promise.all(this.#systems.map((_, i) => this.data(i).whenComplete({ timeoutMs: 30_000 })))
    for (const { state } of clusters) verify('members', state.members.length, this.#count)
  }

  system(index: number): ActorSystem {
    return this.#systems[index] as ActorSystem
  }

  data(index: number): DistributedData {
    return DistributedData.get(this.system(index))
  }

  async close(): Promise<void> {
    await Promise.all(this.#systems.map((system) => system.terminate()))
  }
}

/** Calls `act` with 0 to `count` - 1, and gives what follows its turn now and then. */
export async function inBatches(count: number, act: (i: number) => void): Promise<void> {
  for (let i = 0; i < count;) {
    for (const end = Math.min(i + BATCH, count); i < end; i++) act(i)
    await turn()
  }
}

export function turn(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve))
}

/** Updates in one turn; then whatever follows from them has its turn. */
export const BATCH = 100
