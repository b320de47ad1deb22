import { describe, expect, it, TestRunner } from 'vitest'
import { LossyEntities, type WorldOptions } from './lossy-entities.test-support.ts'

const SEEDS = TestRunner.matchesTags(['long']) ? 1_000 : 100
/** A day: long enough for any run of bad luck. */
const LATEST_MS = 86_400_000
const ENTITIES = ['a', 'b', 'c']
const EACH = 20
const ALL = ENTITIES.length * EACH

/** A net that is worse in some seeds than in others, and entities that take their time. */
function badNet(seed: number): WorldOptions {
  return {
    seed,
    loss: (seed % 8) * 0.05,
    doubling: (seed % 7) * 0.05,
    delayMaxMs: (seed % 5) * (seed % 3) * 40,
    workMs: seed % 30,
    settings: { windowMax: 1 + (seed % 12) },
  }
}

/** Posts 1 to `ALL`, in turn to each entity, now and then. */
function post(world: LossyEntities, from = 1, to = ALL): void {
  for (let n = from; n <= to; n++) {
    world.post(ENTITIES[n % ENTITIES.length] ?? '', n)
    if (n % 7 === 0) world.run(() => false, world.now + 20)
  }
}

/** In which order the messages for an entity came for the first time. */
function firsts(world: LossyEntities): number[][] {
  return ENTITIES.map((id) => [...new Set(world.delivered.get(id))])
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

const inOrder = ENTITIES.map((_, entity) => upTo(ALL).filter((n) => n % ENTITIES.length === entity))

describe('reliable delivery to entities', () => {
  it('delivers every message once and in order over a network that loses, duplicates and reorders messages', () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const world = new LossyEntities(badNet(seed))
      post(world)

      const isDone = world.run(() => world.confirmed.length >= ALL, LATEST_MS)

      const delivered = ENTITIES.map((id) => world.delivered.get(id))
      expect({ seed, isDone, delivered }).toEqual({ seed, isDone: true, delivered: inOrder })
      expect(world.confirmed.toSorted((a, b) => a - b)).toEqual(
        inOrder.flat().toSorted((a, b) => a - b),
      )
    }
  })

  it('delivers every message once and in order over an order-preserving link, although the entity stops repeatedly', () => {
    let lives = 0
    for (let seed = 1; seed <= SEEDS / 4; seed++) {
      const settings = { windowMax: 200 }
      const world = new LossyEntities({ ...badNet(seed), ends: 0.3, isOrderly: true, settings })
      for (let n = 1; n <= 200; n++) {
        world.post('a', n)
        world.run(() => false, world.now + 1 + (seed % 50))
      }

      const isDone = world.run(() => world.confirmed.length >= 200, LATEST_MS)

      const delivered = world.delivered.get('a')
      expect({ seed, isDone, delivered }).toEqual({ seed, isDone: true, delivered: upTo(200) })
      lives += world.lives
    }
    expect(lives).toBeGreaterThan(SEEDS * 8)
  })

  it('delivers every message at least once, with the first deliveries in order, although entities stop, crash and fail', () => {
    let lives = 0
    for (let seed = 1; seed <= SEEDS; seed++) {
      const world = new LossyEntities({ ...badNet(seed), ends: 0.2, fails: 0.1 })
      post(world)

      const isDone = world.run(() => world.confirmed.length >= ALL, LATEST_MS)

      expect({ seed, isDone, firsts: firsts(world) }).toEqual({
        seed,
        isDone: true,
        firsts: inOrder,
      })
      // What the sender takes for confirmed is.
      expect(
        world.confirmed.filter((n) => !world.done.has(n)),
        `seed ${seed}`,
      ).toEqual([])
      lives += world.lives
    }
    expect(lives).toBeGreaterThan(SEEDS * 8)
  })

  it('delivers all messages when the producer restarts with a durable queue', () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const world = new LossyEntities({ ...badNet(seed), ends: 0.1 })
      post(world, 1, 30)
      world.restartSender(30)
      post(world, 31)

      const isDone = world.run(() => world.confirmed.length >= ALL, LATEST_MS)

      expect({ seed, isDone }).toEqual({ seed, isDone: true })
      expect(
        world.confirmed.filter((n) => !world.done.has(n)),
        `seed ${seed}`,
      ).toEqual([])
      for (const [i, id] of ENTITIES.entries()) {
        expect(new Set(world.delivered.get(id)), `seed ${seed}`).toEqual(new Set(inOrder[i]))
      }
    }
  })

  it('backs off to 8 deliveries in a minute for an entity that fails on every message', () => {
    const world = new LossyEntities({ seed: 1, fails: 1 })
    post(world)

    world.run(() => false, 60_000)

    // At once, and a moment after reminders: after 2.5, 7, 15.5, 26, 36.5, 47 and 57.5 seconds.
    expect(ENTITIES.map((id) => world.delivered.get(id))).toEqual([
      Array(8).fill(3),
      Array(8).fill(1),
      Array(8).fill(2),
    ])
  })

  it('needs only one send and one confirmation per message over a reliable network', () => {
    const world = new LossyEntities({ seed: 1 })
    post(world)

    world.run(() => world.confirmed.length >= ALL, LATEST_MS)

    expect(world.sent).toBe(2 * ALL)
  })
})
