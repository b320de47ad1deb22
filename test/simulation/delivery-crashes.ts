import { type ActorRef, type Behavior, Behaviors, type Random } from '@troupe/actor'
import {
  ConsumerController,
  type Delivery,
  DiskProducerQueue,
  type DurableProducerQueue,
  jsonCodec,
  ProducerController,
  type Workers,
  WorkPullingProducerController,
} from '@troupe/actor/delivery'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { FaultKind, Simulation } from '@troupe/testkit/simulation'
import {
  type ConsumerRef,
  type FromRef,
  type Parcel,
  posting,
  receiving,
  recording,
  trouble,
} from './delivery.ts'

export interface CrashOptions {
  /** Plants a bug: what the controller takes for its durable queue. */
  readonly queue?: (real: DurableProducerQueue<Parcel>) => DurableProducerQueue<Parcel>
}

/**
 * A producer with a durable queue on one node and a consumer on another one, while links break and
 * both processes die and start again. Then every message for which the producer got a receipt is
 * consumed, if it was not already.
 */
export async function noReceiptIsBroken(
  world: Simulation,
  { queue = (real) => real }: CrashOptions = {},
): Promise<void> {
  const { nodes, clock } = world
  const [a, b] = nodes
  const consumed: number[] = []
  let produced = 0
  let isOver = false
  let from: FromRef | undefined
  let to: ConsumerRef | undefined
  /** What travels under which number. A number that was not promised may be given again. */
  const sentAs = new Map<number, number>()
  const promised = new Set<number>()
  await world.onStart((node) => {
    const { system } = node
    if (node === a) {
      const disk = new DiskProducerQueue<Parcel>(system.platform.disk, 'parcels', jsonCodec(), {
        compactBytes: 2_000,
      })
      from = system.systemActorOf(
        ProducerController.create('parcels', { durableQueue: queue(disk) }),
        'from',
      )
      const clerk = system.systemActorOf(
        Behaviors.receive<number>((seqNr) => {
          promised.add(sentAs.get(seqNr) ?? 0)
          return Behaviors.same
        }),
        'clerk',
      )
      const draws = world.random('producer')
      const next = (seqNr: number): number => {
        sentAs.set(seqNr, ++produced)
        return produced
      }
      const producer = system.systemActorOf(
        posting(draws, () => !isOver, clerk, next),
        'producer',
      )
      from.tell({ type: 'Start', producer })
    } else if (node === b) {
      to = system.systemActorOf(ConsumerController.create<Parcel>(), 'to')
      const consumer = system.systemActorOf(
        receiving(world.random('consumer'), consumed),
        'consumer',
      )
      to.tell({ type: 'Start', deliverTo: consumer })
    }
    if (from !== undefined && a.isStarted && b.isStarted) {
      to?.tell({ type: 'RegisterToProducer', producer: a.refFor(b, from) })
    }
  })

  await trouble(world, WITH_CRASHES)
  // The faults may have kept the nodes apart for the whole run.
  await clock.until(() => promised.size >= PROMISED_MIN, '10m', 'enough promised parcels')
  isOver = true
  const isConsumed = (): boolean => {
    const done = new Set(consumed)
    return [...promised].every((n) => done.has(n))
  }
  await clock.until(isConsumed, '10m', 'all promised parcels consumed')
}

export interface WorkOptions {
  /** How a worker works. Default: it notes the message, and confirms it a little later. */
  readonly work?: (draws: Random, consumed: number[]) => Behavior<Delivery<Parcel>>
}

/**
 * A producer on one node whose workers are on two others, while links break and the workers'
 * processes die and start again. Then every message is consumed at least once, and the producer hears
 * of each exactly once.
 */
export async function allWorkIsDone(
  world: Simulation,
  { work = receiving }: WorkOptions = {},
): Promise<void> {
  const { nodes, clock } = world
  const [a] = nodes
  const consumed: number[] = []
  const receipts: number[] = []
  const workers = new Map<SimulatedNode, ConsumerRef>()
  let listener: ActorRef<Workers<Parcel>> | undefined
  const tellWorkers = (): void =>
    listener?.tell({
      type: 'Workers',
      workers: [...workers].flatMap(([node, ref]) => (node.isStarted ? [node.refFor(a, ref)] : [])),
    })
  await world.onStart((node) => {
    if (node === a) return
    const { system } = node
    const worker = system.systemActorOf(ConsumerController.create<Parcel>(), 'worker')
    const draws = world.random(`consumer on ${node.name}`)
    const consumer = system.systemActorOf(work(draws, consumed), 'consumer')
    worker.tell({ type: 'Start', deliverTo: consumer })
    workers.set(node, worker)
    tellWorkers()
  })
  const from = a.system.systemActorOf(
    WorkPullingProducerController.create<Parcel>('works', (ref) => {
      listener = ref
      tellWorkers()
    }),
    'from',
  )
  const clerk = a.system.systemActorOf(recording(receipts), 'clerk')
  let produced = 0
  const next = (): number => ++produced
  const producer = a.system.systemActorOf(
    posting(world.random('producer'), () => produced < WORKS, clerk, next),
    'producer',
  )
  from.tell({ type: 'Start', producer })

  await trouble({ ...world, nodes: nodes.slice(1) as unknown as Simulation['nodes'] }, WITH_CRASHES)
  await clock
    .until(() => receipts.length >= WORKS, '10m', 'all works confirmed')
    .catch(() => undefined)
  await clock.advance('1m')

  const all = Array.from({ length: WORKS }, (_, i) => i + 1)
  const missing = all.filter((n) => !consumed.includes(n))
  if (missing.length > 0) throw new Error(`never done: ${missing.join(', ')}`)
  const heard = receipts.toSorted((x, y) => x - y)
  if (heard.join() !== all.join()) throw new Error(`confirmed: ${heard.join(', ')}`)
}

const PROMISED_MIN = 20
const WORKS = 300
const WITH_CRASHES: readonly FaultKind[] = ['Partition', 'Slow', 'BreakLinks', 'Crash']
