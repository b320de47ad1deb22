import { type Crdt, crdtTypeNamed, HybridClock } from '@troupe/crdt'
import { ByteReader } from '@troupe/crdt/wire'
import { GCounterKey, GSetKey, LWWMapKey } from '@troupe/replicator'
import type { ReplicatorMessage } from '../../packages/replicator/src/wire/protocol.ts'
import { type Node, Nodes } from './machines.ts'

/** Who talks to whom, as in "Efficient synchronization of state-based CRDTs" (Enes et al., ICDE 2019). */
export interface Overlay {
  readonly name: string
  readonly size: number
  /** Undefined: everybody talks to everybody. */
  readonly areNeighbours?: (a: number, b: number) => boolean
  /**
   * Elements that have to be sent for each that is written. On an overlay: to all neighbours but the one
   * it came from, which is what buffers without echo and without redundancy come to (BP+RR there).
   * Straight to everybody else, where that is possible.
   */
  readonly optimum: number
}

const ring = (a: number, b: number, size: number): number =>
  Math.min(Math.abs(a - b), size - Math.abs(a - b))

export const OVERLAYS: readonly Overlay[] = [
  {
    name: 'mesh15',
    size: 15,
    areNeighbours: (a, b) => [1, 4].includes(ring(a, b, 15)),
    optimum: 60 - 14,
  },
  {
    name: 'tree15',
    size: 15,
    areNeighbours: (a, b) => Math.floor((Math.max(a, b) - 1) / 2) === Math.min(a, b),
    optimum: 28 - 14,
  },
  { name: 'full5', size: 5, optimum: 4 },
  { name: 'full10', size: 10, optimum: 9 },
]

/** What one node writes in one round: how many elements that are. */
export interface Workload {
  readonly name: string
  readonly write: (node: Node, index: number, round: number, size: number) => number
}

const Words = GSetKey.create<string>('words')
const Counter = GCounterKey.create('counter')
const Map = LWWMapKey.create<string, number>('map')

export const WORKLOADS: readonly Workload[] = [
  {
    name: 'GSet',
    write: (node, index, round) => {
      node.update(Words, (words) => words.add(`${index} ${round}`))
      return 1
    },
  },
  {
    name: 'GCounter',
    write: (node) => {
      node.update(Counter, (counter) => counter.increment())
      return 1
    },
  },
  ...[10, 100].map((percent) => ({
    name: `GMap ${percent} %`,
    write: (node: Node, index: number, round: number, size: number) => {
      // Each node writes to keys of its own, of 1,000 in all.
      const own = Math.floor(1_000 / size)
      const count = Math.round((own * percent) / 100)
      node.update(Map, (map) => {
        for (let i = 0; i < count; i++) map.put(`${index} ${(round * count + i) % own}`, round)
      })
      return count
    },
  })),
]

/** What it took until all nodes had everything. */
export interface Traffic {
  /** Elements that were written, and elements in messages. */
  readonly written: number
  readonly sent: number
  /** Keys that nodes had to remember for each other, for each element they held: the only buffer there is. */
  readonly remembered: number
  readonly areEqual: boolean
}

/** In each round every node writes, then messages are carried until there are none. */
export function play(overlay: Overlay, { write }: Workload, rounds: number): Traffic {
  const names = 'abcdefghijklmno'.slice(0, overlay.size)
  const { areNeighbours } = overlay
  const indexOf = ({ node }: { readonly node: { readonly address: string } }): number =>
    names.indexOf(node.address.charAt(0))
  const nodes = new Nodes(
    names,
    areNeighbours && { areNeighbours: (a, b) => areNeighbours(indexOf(a), indexOf(b)) },
  )
  let [written, sent, remembered, held] = [0, 0, 0, 0]
  nodes.loses = (_from, _to, message) => {
    sent += elementsIn(message)
    return false
  }
  for (let round = 0; round < rounds; round++) {
    for (const [index, node] of nodes.all.entries()) {
      written += write(node, index, round, overlay.size)
      node.flush()
    }
    for (const { replicator } of nodes.all) {
      for (const { keysBehind } of replicator.peerLags()) remembered += keysBehind
      for (const { value } of replicator.table.entries) held += entriesOf(value)
    }
    nodes.deliver()
  }
  const roots = nodes.all.map(({ replicator }) => JSON.stringify(replicator.table.tree.root))
  return { written, sent, remembered: remembered / held, areEqual: new Set(roots).size === 1 }
}

function entriesOf(value: Crdt | undefined): number {
  return value === undefined ? 0 : [...value.changedSince(0)].length
}

function elementsIn(message: ReplicatorMessage): number {
  if (message.type !== 'Delta') return 0
  const value = crdtTypeNamed(message.valueType)?.create(READER)
  value?.merge(new ByteReader(message.state))
  return entriesOf(value)
}

const READER = new HybridClock('reader', { wallMs: () => 2_000_000 })
