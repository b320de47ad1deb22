import { describe, expect, it, TestRunner } from 'vitest'
import { LossyTown, type TownOptions } from './lossy-town.test-support.ts'

/** Small worlds, a millisecond or two each. */
const SEEDS = TestRunner.matchesTags(['long']) ? 1_000 : 100
/** A day: long enough for any run of bad luck. */
const LATEST_MS = 86_400_000
const PATIENT = { timeout: 60_000 }

const oneTo = (n: number): number[] => Array.from({ length: n }, (_, i) => i + 1)

/** A net that is worse in some seeds than in others, and a consumer that takes its time. */
function badNet(seed: number): TownOptions {
  return {
    seed,
    loss: (seed % 8) * 0.05,
    doubling: (seed % 7) * 0.05,
    delayMaxMs: (seed % 5) * (seed % 3) * 40,
    consumer: { flowControlWindow: 1 + (seed % 60) },
    workMs: (chance) => chance.below(30),
  }
}

describe(
  'reliable delivery over a network that loses, duplicates and reorders messages',
  PATIENT,
  () => {
    it('delivers every message once and in order', () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const town = new LossyTown(badNet(seed))
        town.produce(40)
        town.connect()

        const isDone = town.run(() => town.confirmed.length >= 40, LATEST_MS)

        const { delivered, confirmed, dropped } = town
        expect({ seed, isDone, delivered }).toEqual({ seed, isDone: true, delivered: oneTo(40) })
        expect(confirmed).toEqual(oneTo(40))
        expect(dropped).toEqual([])
      }
    })

    it('never makes the consumer hold more messages than its flow control window', () => {
      for (let seed = 1; seed <= 200; seed++) {
        const town = new LossyTown({ ...badNet(seed), workMs: () => 500 })
        town.produce(40)
        town.connect()

        town.run(() => town.delivered.length >= 40, LATEST_MS)

        expect(town.delivered.length).toBe(40)
        expect(town.heldMax).toBeLessThanOrEqual(1 + (seed % 60))
      }
    })

    it('reassembles chunked messages, including those with more chunks than the flow control window', () => {
      for (let seed = 1; seed <= SEEDS / 10; seed++) {
        const town = new LossyTown({ ...badNet(seed), partsOf: (n) => 1 + ((n * seed) % 70) })
        town.produce(4)
        town.connect()

        const isDone = town.run(() => town.delivered.length >= 4, LATEST_MS)

        const { delivered, dropped } = town
        expect({ seed, isDone, delivered }).toEqual({ seed, isDone: true, delivered: oneTo(4) })
        expect(dropped).toEqual([])
      }
    })

    it('delivers every message once and in order when the consumer registers repeatedly', () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const town = new LossyTown(badNet(seed))
        town.produce(40)
        town.connect()

        for (let n = 1; n < 40; n++) {
          town.run(() => town.delivered.length >= n, LATEST_MS)
          if (town.chance.isTrue(0.3)) town.registerAgain()
        }
        const isDone = town.run(() => town.confirmed.length >= 40, LATEST_MS)

        const { delivered } = town
        expect({ seed, isDone, delivered }).toEqual({ seed, isDone: true, delivered: oneTo(40) })
      }
    })

    it('skips no message and keeps the order when the consumer is restarted', () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const town = new LossyTown({ ...badNet(seed), partsOf: (n) => (n % 5 === 0 ? 3 : 1) })
        const lives: number[][] = []
        town.produce(30)
        town.connect()

        for (let life = 1; life <= 3; life++) {
          const before = town.delivered.length
          town.run(() => town.delivered.length >= before + 8, LATEST_MS)
          lives.push(town.delivered.splice(0))
          town.restartConsumer()
        }
        const isDone = town.run(() => town.delivered.at(-1) === 30, LATEST_MS)
        lives.push(town.delivered)

        let reached = 0
        for (const life of lives) {
          const first = life[0] ?? 0
          expect(first, `seed ${seed}`).toBeLessThanOrEqual(reached + 1)
          expect(life, `seed ${seed}`).toEqual(oneTo(30).slice(first - 1, first - 1 + life.length))
          reached = Math.max(reached, life.at(-1) ?? 0)
        }
        expect({ seed, isDone, reached }).toEqual({ seed, isDone: true, reached: 30 })
      }
    })

    it('skips no message when the producer restarts from the state of a durable queue', () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const town = new LossyTown(badNet(seed))
        town.produce(40)
        town.connect()

        for (const n of [7, 20, 33]) {
          town.run(() => town.delivered.length >= n, LATEST_MS)
          const { currentSeqNr, unconfirmed } = town.producer
          town.restartProducer({ currentSeqNr, unconfirmed })
        }
        const isDone = town.run(() => town.producer.confirmedSeqNr >= 40, LATEST_MS)

        // Each message came at least once, and none was passed over.
        let reached = 0
        for (const n of town.delivered) {
          expect(n, `seed ${seed}`).toBeLessThanOrEqual(reached + 1)
          reached = Math.max(reached, n)
        }
        expect({ seed, isDone, reached }).toEqual({ seed, isDone: true, reached: 40 })
      }
    })
  },
)

describe('a consumer with onlyFlowControl', PATIENT, () => {
  const onlyFlowControl = (seed: number): TownOptions => {
    const options = badNet(seed)
    return { ...options, consumer: { ...options.consumer, onlyFlowControl: true } }
  }

  it('receives no duplicate or reordered messages, and lost messages do not block the producer', () => {
    let lost = 0
    for (let seed = 1; seed <= SEEDS; seed++) {
      const town = new LossyTown(onlyFlowControl(seed))
      town.produce(60)
      town.connect()

      const isDone = town.run(() => town.producer.currentSeqNr >= 60, LATEST_MS)

      const { delivered } = town
      expect({ seed, isDone }).toEqual({ seed, isDone: true })
      expect(delivered, `seed ${seed}`).toEqual([...new Set(delivered)].toSorted((a, b) => a - b))
      lost += (delivered.at(-1) ?? 0) - delivered.length
    }
    expect(lost).toBeGreaterThan(SEEDS)
  })

  it('does not make the producer retain sent messages for a resend', () => {
    const town = new LossyTown({ ...onlyFlowControl(3), loss: 0, workMs: () => 100 })
    town.produce(60)
    town.connect()

    town.run(() => town.delivered.length === 5, LATEST_MS)

    expect(town.producer.currentSeqNr).toBeGreaterThan(5)
    expect(town.producer.unconfirmed).toEqual([])
    expect(town.isEachConfirmed).toBe(false)
  })
})
