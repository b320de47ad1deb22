import { type Crdt, type CrdtType, encodeState, LWWRegister } from '@troupe/crdt'
import {
  DistributedData,
  EnableWinsFlagKey,
  GCounterKey,
  GSetKey,
  type Key,
  keyOf,
  LWWMapKey,
  MVRegisterKey,
  ORMultiMapKey,
  ORSetKey,
  PNCounterKey,
  PNCounterMapKey,
  type ReplicatorSettings,
} from '@troupe/replicator'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { faults, type Simulation } from '@troupe/testkit/simulation'
import { ignoring } from './replicator-errors.ts'

/** A register, or something that claims to be one. */
export interface Register extends Crdt {
  readonly value: unknown
  set(value: string): void
}

export interface ConvergenceOptions {
  /** The type under test for the register. Default: the real one. */
  readonly registerType?: CrdtType<Register>
  /** Who tells whom of changes. Default: everybody tells everybody. */
  readonly areNeighbours?: ReplicatorSettings['areNeighbours']
  /** Hears how long it took until all replicas were equal after the last fault, in milliseconds. */
  readonly onEqual?: (ms: number) => void
}

/**
 * Five nodes, in some seeds with clocks seconds apart, write values of ten types, some of them
 * everywhere at once, while links are slow, break and are cut; then everything is healed and nobody
 * writes any more. Throws unless all replicas are equal soon after, byte for byte, and when a node sees
 * the value of a register again that it has seen replaced.
 */
export async function replicasConverge(
  world: Simulation,
  {
    registerType = LWWRegister as unknown as CrdtType<Register>,
    areNeighbours,
    onEqual = () => {},
  }: ConvergenceOptions = {},
): Promise<void> {
  const { nodes, clock, onStart, random } = world
  await onStart((node: SimulatedNode) =>
    DistributedData.start(node.system, {
      types: [registerType],
      ...(areNeighbours && { areNeighbours }),
    }),
  )
  const registers = ['winner', 'leader'].map((name) =>
    keyOf<Register, Register>(name, registerType),
  )
  const plan = faults.plan(random('faults'), {
    nodes,
    duration: '12s',
    kinds: ['Partition', 'OneWayCut', 'Slow', 'BreakLinks'],
  })
  const draws = random('clocks')
  const apartMs = draws.below(2) * CLOCKS_APART_MS
  for (const node of nodes) node.jumpWall(draws.below(apartMs + 1))
  const writing = nodes.flatMap((node) => [write(world, node, registers), writeMore(world, node)])
  const watch = new RegisterWatch(nodes, registers)
  let isOver = false
  const watching = (async () => {
    while (!isOver) {
      watch.look()
      await clock.advance(LOOK_EVERY_MS)
    }
  })()

  await Promise.all([faults.play(world, plan), ...writing])
  const healedAt = clock.now
  // Links dial again within a second; then what was not acknowledged comes again, or repair finds it.
  // Removals that are remembered are in the bytes, not in the digests, so the bytes are compared.
  await clock.until(
    () =>
      areEqual(nodes.map(digestOf)) && areEqual(nodes.map((node) => contentOf(node, registers))),
    '15s',
    'equal replicas',
  )
  onEqual(clock.now - healedAt)
  isOver = true
  await watching
  if (watch.returned.length > 0) throw new Error(watch.returned.join('; '))
}

/** Sees what each node shows of registers; every value is written once. */
class RegisterWatch {
  /** Which node has seen a replaced value again. */
  readonly returned: string[] = []
  readonly #nodes: readonly SimulatedNode[]
  readonly #registers: readonly Key<Register, Register>[]
  /** By node and register: all values so far, the present one last. */
  readonly #shown = new Map<string, unknown[]>()

  constructor(nodes: readonly SimulatedNode[], registers: readonly Key<Register, Register>[]) {
    this.#nodes = nodes
    this.#registers = registers
  }

  look(): void {
    for (const node of this.#nodes) {
      for (const key of this.#registers) {
        const place = `${key.name} on ${node.name}`
        const shown = this.#shown.get(place) ?? []
        this.#shown.set(place, shown)
        const value = DistributedData.get(node.system).read(key)?.value
        if (value === shown.at(-1)) continue
        if (shown.includes(value)) this.returned.push(`${place} is ${String(value)} again`)
        shown.push(value)
      }
    }
  }
}

/**
 * The same with everything that can go wrong: nodes crash, are downed by the others, come back without
 * their memory. Throws unless all who are there in the end agree: on what, is another question.
 */
export async function replicasAgree(world: Simulation): Promise<void> {
  const { nodes, clock, cluster, onStart, random } = world
  await onStart((node: SimulatedNode) => DistributedData.get(node.system))
  const registers = ['winner', 'leader'].map((name) =>
    keyOf<Register, Register>(name, LWWRegister as unknown as CrdtType<Register>),
  )
  const plan = faults.plan(random('faults'), { nodes, duration: '20s' })
  const writing = nodes.flatMap((node) => [write(world, node, registers), writeMore(world, node)])

  await Promise.all([faults.play(world, plan), ...writing])
  await clock.until(() => cluster.isFormed(), '180s', 'a cluster of all nodes')
  await clock.until(
    () => nodes.every((node) => DistributedData.get(node.system).isComplete),
    '30s',
    'all nodes complete',
  )
  await clock.until(() => areEqual(nodes.map(digestOf)), '30s', 'equal replicas')
}

async function write(
  { clock, random }: Simulation,
  node: SimulatedNode,
  registers: readonly Key<Register, Register>[],
): Promise<void> {
  const draws = random(`writes of ${node.name}`)
  const pick = <T>(items: readonly T[]): T => items[draws.below(items.length)] as T
  for (let i = 0; i < 30; i++) {
    await clock.advance(draws.below(800))
    if (!node.isStarted) continue
    const data = DistributedData.get(node.system)
    const text = `${node.name}${i}`
    switch (draws.below(8)) {
      case 0:
      case 1:
        await data.update(pick(COUNTERS), (counter) => counter.increment(1 + draws.below(3)))
        break
      case 2:
        await data.update(pick(registers), (register) => register.set(text))
        break
      case 3:
        await data.update(pick(MAPS), (map) => map.put(pick(NAMES), text))
        break
      case 4:
        await data.update(pick(MAPS), (map) => map.remove(pick(NAMES)))
        break
      case 5:
        await data.update(pick(SETS), (set) => set.add(pick(NAMES)))
        break
      case 6:
        await data.update(pick(SETS), (set) => set.remove(pick(NAMES)))
        break
      default:
        if (draws.below(8) === 0) await data.delete(pick(DELETED))
        else
          await data
            .update(pick(DELETED), (map) => map.put(pick(NAMES), text))
            .catch(ignoring('KEY_DELETED'))
    }
  }
}

/** The same for the types that `write` leaves out. */
async function writeMore({ clock, random }: Simulation, node: SimulatedNode): Promise<void> {
  const draws = random(`more writes of ${node.name}`)
  for (let i = 0; i < 20; i++) {
    await clock.advance(draws.below(1_200))
    if (!node.isStarted) continue
    const data = DistributedData.get(node.system)
    const name = NAMES[draws.below(NAMES.length)] as string
    const isUndone = draws.below(3) === 0
    switch (draws.below(6)) {
      case 0:
        await data.update(Likes, (likes) => (isUndone ? likes.decrement() : likes.increment(2)))
        break
      case 1:
        await data.update(Seen, (seen) => seen.add(name))
        break
      case 2:
        await data.update(Draft, (draft) => draft.set(`${node.name}${i}`))
        break
      case 3:
        await data.update(Open, (open) => (isUndone ? open.disable() : open.enable()))
        break
      case 4:
        await data.update(Rooms, (rooms) =>
          isUndone ? rooms.remove(name) : rooms.addBinding(name, node.name),
        )
        break
      default:
        await data.update(Votes, (votes) => (isUndone ? votes.remove(name) : votes.increment(name)))
    }
  }
}

function areEqual([first, ...others]: readonly string[]): boolean {
  return others.every((other) => other === first)
}

function digestOf(node: SimulatedNode): string {
  return DistributedData.get(node.system).digest()
}

/** Everything a node has, as canonical bytes. */
function contentOf(node: SimulatedNode, registers: readonly Key<Register, Register>[]): string {
  const data = DistributedData.get(node.system)
  return [...COUNTERS, ...MAPS, ...SETS, ...DELETED, ...MORE, ...registers]
    .map((key) => {
      const value = data.read(key as unknown as Key<Crdt, Crdt>)
      const bytes =
        value === undefined ? 'nothing' : Buffer.from(encodeState(value)).toString('hex')
      return `${key.name}: ${bytes}`
    })
    .join('\n')
}

const COUNTERS = ['clicks', 'views'].map((name) => GCounterKey.create(name))
const MAPS = ['prices', 'stock'].map((name) => LWWMapKey.create<string, string>(name))
const SETS = ['tags', 'users'].map((name) => ORSetKey.create<string>(name))
/** Deleted sooner or later. */
const DELETED = ['d1', 'd2'].map((name) => LWWMapKey.create<string, string>(name))
const Likes = PNCounterKey.create('likes')
const Seen = GSetKey.create<string>('seen')
const Draft = MVRegisterKey.create<string>('draft')
const Open = EnableWinsFlagKey.create('open')
const Rooms = ORMultiMapKey.create<string, string>('rooms')
const Votes = PNCounterMapKey.create<string>('votes')
const MORE = [Likes, Seen, Draft, Open, Rooms, Votes]
/** Less than what clocks refuse to follow. */
const CLOCKS_APART_MS = 20_000
const LOOK_EVERY_MS = 50
const NAMES = ['p', 'q', 'r', 's', 't']
