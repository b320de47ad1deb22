import type { Crdt } from '@troupe/crdt'
import { DistributedData, type Key, readMajority, type ReplicatorError } from '@troupe/replicator'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { Simulation } from '@troupe/testkit/simulation'
import { isInAction } from './minority-faults.ts'
import { hasArbiter } from './seeds.ts'

/** A map of which only the keys matter. */
export interface ShownMap extends Crdt {
  has(key: string): boolean
}

/** Knows which removals a majority has acknowledged, and looks at all nodes to see whether they last. */
export class RemovalOracle<T extends ShownMap> {
  readonly violations: string[] = []
  readonly #key: Key<T, T>
  readonly #world: Simulation
  readonly #removed = new Set<string>()
  readonly #spreading = new Set<Spreading>()
  /** What each incarnation of each node showed when it was last looked at. */
  readonly #shown = new Map<string, Set<string>>()
  /** What each incarnation has shown and then no longer showed. */
  readonly #gone = new Map<string, Set<string>>()

  constructor(key: Key<T, T>, world: Simulation) {
    this.#key = key
    this.#world = world
  }

  get count(): number {
    return this.#removed.size
  }

  isRemoved(id: string): boolean {
    return this.#removed.has(id)
  }

  /** A majority has acknowledged to `by` that `id` is gone. */
  removed(id: string, by: SimulatedNode): void {
    const { nodes, clock } = this.#world
    this.#removed.add(id)
    const connected = new Set(nodes.filter(isInAction).map(runOf))
    // On the arbiter, a link that has just healed stays silent until it retransmits or is dialed again.
    const until = clock.now + GOSSIP_INTERVAL_MS + (hasArbiter(this.#world) ? 6_000 : 0)
    this.#spreading.add({ id, by: runOf(by), until, connected })
  }

  look(): void {
    for (const node of this.#world.nodes) {
      if (!isInAction(node)) continue
      const name = `${node.name}${node.incarnation}`
      const shown = setOf(this.#shown, name)
      const gone = setOf(this.#gone, name)
      for (const id of this.#removed) {
        if (this.#shows(node, id)) {
          if (gone.has(id)) this.violations.push(`${id} was gone from ${name} and is back`)
          shown.add(id)
        } else if (shown.delete(id)) gone.add(id)
      }
    }
    for (const spreading of this.#spreading) this.#lookAtConnected(spreading)
  }

  /** Who could hear from the one that removed it all the while has to have heard. */
  #lookAtConnected(spreading: Spreading): void {
    const { clock, network } = this.#world
    const { id, by, until, connected } = spreading
    for (const run of connected) {
      const isCut = network.isCut(by.node, run.node) || network.isCut(run.node, by.node)
      if (isCut || !isStill(by) || !isStill(run)) connected.delete(run)
    }
    if (clock.now < until) return
    this.#spreading.delete(spreading)
    for (const { node } of connected) {
      if (this.#shows(node, id))
        this.violations.push(`${node.name} has not heard that ${id} is gone`)
    }
  }

  async readFrom(node: SimulatedNode): Promise<void> {
    if (!isInAction(node)) return
    const removed = [...this.#removed]
    const running = node.incarnation
    const reading = DistributedData.get(node.system)
      .get(this.#key, {
        consistency: readMajority({ timeoutMs: 600 }),
      })
      .catch((error: ReplicatorError) => {
        if (error.code !== 'READ_FAILED') throw error
      })
    const reply = await unlessCrashed(reading, node, running, this.#world.clock)
    if (reply?.type !== 'GetSuccess') return
    const back = removed.filter((id) => reply.value.has(id))
    if (back.length > 0)
      this.violations.push(`a majority read on ${node.name} finds ${back.join()}`)
  }

  lookAtTheEnd(): void {
    for (const node of this.#world.nodes) {
      const back = [...this.#removed].filter((id) => this.#shows(node, id))
      if (back.length > 0) this.violations.push(`${node.name} still has ${back.join()}`)
    }
    if (this.#removed.size < REMOVALS_MIN) {
      this.violations.push(`a majority acknowledged ${this.#removed.size} removals only`)
    }
  }

  #shows({ system }: SimulatedNode, id: string): boolean {
    return DistributedData.get(system).read(this.#key)?.has(id) === true
  }
}

/** A removal that the nodes have to hear of until a certain moment. */
interface Spreading {
  readonly id: string
  readonly by: Run
  readonly until: number
  /** Those that run, and were never cut off from `by`, since it was acknowledged. */
  readonly connected: Set<Run>
}

/** One life of a node. */
interface Run {
  readonly node: SimulatedNode
  readonly incarnation: number
}

function runOf(node: SimulatedNode): Run {
  return { node, incarnation: node.incarnation }
}

function isStill({ node, incarnation }: Run): boolean {
  return node.isRunning && node.incarnation === incarnation
}

/** Undefined when the node crashes before it answers: nobody is left to hear of it. */
export async function unlessCrashed<T>(
  promise: Promise<T>,
  node: SimulatedNode,
  incarnation: number,
  clock: Simulation['clock'],
): Promise<T | undefined> {
  let reply: { readonly value: T } | undefined
  void promise.then((value) => (reply = { value }))
  await clock.until(
    () => reply !== undefined || !node.isRunning || node.incarnation !== incarnation,
    '10s',
    'an answer or a crash',
  )
  return (reply as { readonly value: T } | undefined)?.value
}

function setOf(sets: Map<string, Set<string>>, name: string): Set<string> {
  let set = sets.get(name)
  if (set === undefined) sets.set(name, (set = new Set()))
  return set
}

/** That of production. */
const GOSSIP_INTERVAL_MS = 2_000
const REMOVALS_MIN = 8
