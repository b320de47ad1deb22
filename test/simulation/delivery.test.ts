import { type Behavior, Behaviors, type Random } from '@troupe/actor'
import type { ConsumerControllerCommand, Delivery } from '@troupe/actor/delivery'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { allWorkIsDone, noReceiptIsBroken } from './delivery-crashes.ts'
import {
  type ConsumerRef,
  type DeliveryOptions,
  everyParcelArrives,
  type Parcel,
} from './delivery.ts'
import { seeds } from './seeds.ts'

// Without the arbiter, no node is downed here.
const WORLD = { nodes: 2, settings: { stableAfterMs: 3_600_000 } }
/** The lease outlasts the faults, so the arbiter evicts no node either. */
const LINKS_ONLY = { nodes: 2, settings: { ...WORLD.settings, acceptablePauseMs: 40_000 } }

simulation(
  'reliable delivery consumes and confirms every message once and in order while links break',
  { ...LINKS_ONLY, seeds: seeds(100), failedSeeds: [270040018] },
  (world) => everyParcelArrives(world),
)

simulation(
  'reliable delivery consumes and confirms large, chunked messages once and in order while links break',
  { ...LINKS_ONLY, seeds: seeds(30), failedSeeds: [270040015] },
  (world) => everyParcelArrives(world, { inTwoParts: true }),
)

it.each<[string, DeliveryOptions]>([
  ['it never requests a resend', { settings: { onlyFlowControl: true } }],
  ['it accepts any message as the next in sequence', { inFrontOf: renumbering }],
])('the delivery simulation detects a faulty consumer: %s', async (_bug, options) => {
  expect(await firstFailure((world) => everyParcelArrives(world, options))).toMatch(/^consumed at/)
})

simulation(
  "every message that a producer's durable queue confirmed as stored is consumed, although producer and consumer crash repeatedly",
  { ...WORLD, seeds: seeds(100) },
  (world) => noReceiptIsBroken(world),
)

it('the delivery simulation detects a durable queue that loses unconfirmed messages', async () => {
  const message = await firstFailure((world) =>
    noReceiptIsBroken(world, {
      queue: (real) => ({
        load: async () => ({ ...(await real.load()), unconfirmed: [] }),
        storeSent: (messages) => real.storeSent(messages),
        storeConfirmed: (seqNrs) => real.storeConfirmed(seqNrs),
      }),
    }),
  )

  expect(message).toContain('all promised parcels consumed')
})

simulation(
  'while workers crash repeatedly, every job is done at least once and confirmed to the producer exactly once',
  { ...WORLD, nodes: 3, seeds: seeds(100) },
  (world) => allWorkIsDone(world),
)

it('the delivery simulation detects workers that confirm a job before doing it', async () => {
  const message = await firstFailure((world) => allWorkIsDone(world, { work: hasty }), {
    ...WORLD,
    nodes: 3,
  })

  expect(message).toMatch(/^never done/)
})

/** Planted bug: confirms at once, and does the work half a second later. */
function hasty(_draws: Random, consumed: number[]): Behavior<Delivery<Parcel>> {
  return Behaviors.receive<Delivery<Parcel> | { readonly type: 'Work'; readonly n: number }>(
    (message, context) => {
      if (message.type === 'Work') consumed.push(message.n)
      else {
        message.confirmTo.tell({ type: 'Confirmed', seqNr: message.seqNr })
        context.scheduleOnce(500, context.self, { type: 'Work', n: message.message.n })
      }
      return Behaviors.same
    },
  )
}

/** Planted bug: numbers messages as they come, so that gaps close and what comes twice is new. */
function renumbering(consumer: ConsumerRef, node: SimulatedNode): ConsumerRef {
  let seqNr = 0
  return node.system.systemActorOf(
    Behaviors.receive<ConsumerControllerCommand<Parcel>>((message) => {
      consumer.tell('seqNr' in message ? { ...message, seqNr: ++seqNr } : message)
      return Behaviors.same
    }),
    'renumbering',
  )
}

/** What the first of a few seeds that fails says. */
async function firstFailure(
  body: Parameters<typeof runSimulation>[2],
  world: Parameters<typeof runSimulation>[1] = WORLD,
): Promise<string> {
  for (let seed = 1; seed <= 10; seed++) {
    const { error } = await runSimulation(seed, world, body)
    if (error instanceof Error) return error.message
  }
  return 'nothing was found'
}
