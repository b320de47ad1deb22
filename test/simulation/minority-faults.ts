import assert from 'node:assert/strict'
import type { Random } from '@troupe/actor'
import { DistributedData } from '@troupe/replicator'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { FaultPlan, Simulation } from '@troupe/testkit/simulation'

/**
 * Faults that never take more than a minority of the nodes out of action at a time. Out of action is a
 * node that is down, or is up again and has not yet got from all others what it lost: its memory is
 * all it has.
 */
export class MinorityFaults {
  readonly #world: Simulation
  readonly #draws: Random
  readonly #crashes: Promise<unknown>[] = []
  #heal: (() => void) | undefined

  constructor(world: Simulation) {
    this.#world = world
    this.#draws = world.random('faults')
  }

  /** Lets things go wrong for `durationMs`, then mends everything; resolves when all nodes are back. */
  async play(durationMs: number): Promise<void> {
    const { clock, network, cluster } = this.#world
    const end = clock.now + durationMs
    while (clock.now < end) {
      await clock.advance(100 + this.#draws.below(900))
      this.#happen()
    }
    network.heal()
    await Promise.all(this.#crashes)
    // The arbiter may have expelled a node, which its host would restart.
    for (let i = 0; i < 30 && !cluster.isFormed(); i++) {
      for (const node of cluster.nodes) if (!node.isRunning) await node.start()
      await clock.advance('1s')
    }
    await clock.until(() => cluster.isFormed(), '120s', 'a cluster of all nodes')
    await clock.until(() => cluster.nodes.every(isInAction), '30s', 'all nodes complete')
  }

  #happen(): void {
    const { nodes, network } = this.#world
    const [a, b] = [this.#pick(nodes), this.#pick(nodes)]
    switch (this.#draws.below(7)) {
      case 0:
      case 1: {
        this.#heal?.()
        const drawn = nodes.filter(() => this.#draws.next() < 0.4)
        // The draws can leave either side empty.
        const some = drawn.length === 0 || drawn.length === nodes.length ? [a] : drawn
        const rest = nodes.filter((node) => !some.includes(node))
        assert.ok(some.length > 0 && rest.length > 0, 'the partition cuts no link')
        this.#heal = network.partition(some, rest)
        return
      }
      case 2:
        this.#heal?.()
        this.#heal = undefined
        return
      case 3:
        if (a !== b) network.breakLinks(a, b)
        return
      default: {
        const isMinority = nodes.filter((node) => !isInAction(node)).length < MINORITY
        if (a.isRunning && isInAction(a) && isMinority) this.#crashes.push(this.#crash(a))
      }
    }
  }

  async #crash(node: SimulatedNode): Promise<void> {
    node.crash()
    await this.#world.clock.advance(this.#draws.below(4_000))
    await node.start()
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#draws.below(items.length)] as T
  }
}

/** Runs, and has everything it had before it last crashed. */
export function isInAction(node: SimulatedNode): boolean {
  return node.isRunning && node.isStarted && DistributedData.get(node.system).isComplete
}

/** Of five nodes. */
const MINORITY = 2

/**
 * Two nodes of five are cut off for good, and one of them dies a little later: the other one has to find that out
 * and to wait anew before it decides that it goes, while the majority takes over what it did. The first one that
 * is cut off is drawn, or `staying`, which does not die.
 */
export function minorityWithoutDecider(
  { nodes, random }: Simulation,
  staying?: SimulatedNode,
): FaultPlan {
  const draws = random('minority')
  const first = staying === undefined ? draws.below(nodes.length) : nodes.indexOf(staying)
  const minority = [first, (first + 1) % nodes.length].map((i) => nodes[i]?.name ?? '')
  const majority = nodes.map(({ name }) => name).filter((name) => !minority.includes(name))
  const dying = staying === undefined ? draws.below(2) : 1
  const durationMs = 20_000
  const splitMs = draws.below(3_000)
  const deathMs = 5_000 + draws.below(4_000)
  return {
    durationMs,
    faults: [
      {
        type: 'Partition',
        groups: [majority, minority],
        atMs: splitMs,
        forMs: durationMs - splitMs,
      },
      {
        type: 'Crash',
        node: minority[dying] ?? '',
        losesDisk: false,
        atMs: deathMs,
        forMs: durationMs - deathMs,
      },
    ],
  }
}
