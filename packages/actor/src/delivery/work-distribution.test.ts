import { describe, expect, it } from 'vitest'
import { Chance, type Parcel, partsOf } from './lossy-town.test-support.ts'
import { producerControllerSettings } from './settings.ts'
import { WorkDistribution, type WorkEffect } from './work-distribution.ts'

type Effect = WorkEffect<Parcel>

/** Workers that are played by hand: they get what is sent, and say what they want. */
class Town {
  readonly works: WorkDistribution<Parcel>
  /** What each worker was sent: message and its number in the worker's stream. */
  readonly sent = new Map<string, { readonly n: number; readonly seqNr: number }[]>()
  readonly done: number[] = []
  readonly stored: number[] = []
  requests = 0
  #n = 0
  #sessions = new Map<string, number>()

  constructor(works = new WorkDistribution<Parcel>(producerControllerSettings())) {
    this.works = works
    this.perform(works.onProducerStarted())
  }

  perform(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.type === 'RequestNext') this.requests++
      else if (effect.type === 'Done') this.done.push(numberOf(effect.work.payloads))
      else if (effect.type === 'Store')
        this.stored.push(...effect.entries.map(({ seqNr }) => seqNr))
      else if (effect.type === 'Send') {
        this.#sessions.set(effect.worker, effect.session)
        const { seqNr, payload } = effect.entry
        this.to(effect.worker).push({ n: numberOf([payload]), seqNr })
      }
    }
  }

  to(worker: string): { readonly n: number; readonly seqNr: number }[] {
    const known = this.sent.get(worker) ?? []
    this.sent.set(worker, known)
    return known
  }

  /** Hands over as many messages as were asked for. */
  produce(): void {
    while (this.requests > 0) {
      this.requests--
      this.perform(this.works.accept(partsOf(++this.#n, 1)))
    }
  }

  /** The worker has confirmed so many, and would take `more` beyond. */
  says(worker: string, confirmedSeqNr: number, more: number): void {
    this.perform(
      this.works.onRequest(worker, {
        session: this.#sessions.get(worker) ?? 1,
        confirmedSeqNr,
        requestUpToSeqNr: confirmedSeqNr + more,
        resendFromSeqNr: 0,
        onlyFlowControl: false,
      }),
    )
  }
}

function numberOf(payloads: readonly { readonly type: string }[]): number {
  const [first] = payloads as readonly { readonly message?: Parcel }[]
  return first?.message?.n ?? -1
}

describe('WorkDistribution', () => {
  it('requests work from the producer one item at a time, and only when a worker has demand', () => {
    const town = new Town()
    expect(town.requests).toBe(0)

    town.perform(town.works.onWorkerAdded('a'))
    expect(town.requests).toBe(1)
    town.perform(town.works.onWorkerAdded('b'))
    expect(town.requests).toBe(1)
    town.produce()

    expect([town.to('a'), town.to('b')].map((works) => works.map(({ n }) => n))).toEqual([[1], [2]])
  })

  it('distributes work among workers according to their demand', () => {
    const town = new Town()
    for (const worker of ['a', 'b', 'c']) town.perform(town.works.onWorkerAdded(worker))
    town.produce()
    for (const worker of ['a', 'b', 'c']) town.says(worker, 0, worker === 'b' ? 1 : 3)

    town.produce()

    expect(['a', 'b', 'c'].map((worker) => town.to(worker).length)).toEqual([3, 1, 3])
  })

  it('reassigns the unconfirmed work of a lost worker in order, ahead of new work', () => {
    const town = new Town()
    town.perform(town.works.onWorkerAdded('a'))
    town.produce()
    town.says('a', 0, 4)
    town.produce()
    town.says('a', 1, 3)
    expect(town.to('a').map(({ n }) => n)).toEqual([1, 2, 3, 4])
    const asked = town.requests

    town.perform(town.works.onWorkerLost('a'))
    expect(town.works.unassignedCount).toBe(3)
    town.perform(town.works.onWorkerAdded('b'))
    town.says('b', 0, 10)
    expect(town.requests).toBe(asked + 1)
    town.produce()

    expect(
      town
        .to('b')
        .map(({ n }) => n)
        .slice(0, 4),
    ).toEqual([2, 3, 4, 5])
    expect(town.done).toEqual([1])
  })

  it('reassigns the work of several lost workers in its original order', () => {
    const town = new Town()
    for (const worker of ['a', 'b']) {
      town.perform(town.works.onWorkerAdded(worker))
      town.produce()
    }
    town.says('a', 0, 2)
    town.produce()
    town.says('b', 0, 2)
    town.produce()
    expect(['a', 'b'].map((worker) => town.to(worker).map(({ n }) => n))).toEqual([
      [1, 3],
      [2, 4],
    ])

    town.perform(town.works.onWorkerLost('b'))
    town.perform(town.works.onWorkerLost('a'))
    town.perform(town.works.onWorkerAdded('c'))
    town.says('c', 0, 4)

    expect(town.to('c').map(({ n }) => n)).toEqual([1, 2, 3, 4])
  })

  it('ignores a confirmation from a worker that is already lost', () => {
    const town = new Town()
    town.perform(town.works.onWorkerAdded('a'))
    town.produce()
    town.perform(town.works.onWorkerLost('a'))

    town.says('a', 1, 10)

    expect(town.done).toEqual([])
    expect(town.works.unassignedCount).toBe(1)
  })

  it('sends work to a worker only after the durable queue has stored it', () => {
    const works = new WorkDistribution<Parcel>(producerControllerSettings(), true)
    const town = new Town(works)
    town.perform(works.onWorkerAdded('a'))
    town.produce()
    expect(town.stored).toEqual([1])
    expect(town.to('a')).toEqual([])

    town.perform(works.onStored([{ seqNr: 1, ack: false, payload: partsOf(1, 1)[0] as never }]))

    expect(town.to('a').map(({ n }) => n)).toEqual([1])
  })

  it('sets isCertain only for the last work item when an onlyFlowControl worker confirms several items at once', () => {
    const town = new Town()
    town.perform(town.works.onWorkerAdded('a'))
    town.produce()
    town.says('a', 0, 5)
    town.produce()
    const effects = town.works.onRequest('a', {
      session: 1,
      confirmedSeqNr: 3,
      requestUpToSeqNr: 8,
      resendFromSeqNr: 0,
      onlyFlowControl: true,
    })

    const certain = effects.flatMap((effect) => (effect.type === 'Done' ? [effect.isCertain] : []))
    expect(certain).toEqual([false, false, true])
  })

  it('reassembles chunked work that was restored from a durable queue', () => {
    const parts = partsOf(1, 2).map((payload, i) => ({ seqNr: 3 + i, ack: false, payload }))
    const whole = {
      seqNr: 5,
      ack: false,
      payload: partsOf(2, 1)[0] as (typeof parts)[0]['payload'],
    }
    const works = new WorkDistribution<Parcel>(producerControllerSettings(), true, {
      currentSeqNr: 5,
      unconfirmed: [...parts, whole],
    })

    expect(works.unconfirmed.map(({ seqNr, payloads }) => [seqNr, payloads.length])).toEqual([
      [4, 2],
      [5, 1],
    ])
    expect([works.confirmedSeqNr, works.unassignedCount]).toEqual([2, 2])
  })

  it(
    'reports each work item as done exactly once while workers are lost at random, over 500 seeds',
    { timeout: 60_000 },
    () => {
      for (let seed = 1; seed <= 500; seed++) {
        const chance = new Chance(seed)
        const town = new Town()
        const alive = new Set<string>()
        const confirmed = new Map<string, number>()
        for (let step = 0; step < 120; step++) {
          const worker = `w${chance.below(6)}-${Math.floor(step / 40)}`
          const isLast = step >= 115
          if (!alive.has(worker)) {
            if (town.sent.has(worker)) continue
            alive.add(worker)
            town.perform(town.works.onWorkerAdded(worker))
          } else if (chance.isTrue(0.2) && !isLast) {
            alive.delete(worker)
            town.perform(town.works.onWorkerLost(worker))
          } else {
            const reached = confirmed.get(worker) ?? 0
            const held = town.to(worker).length - reached
            confirmed.set(worker, reached + chance.below(held + 1))
            town.says(worker, confirmed.get(worker) ?? 0, 1 + chance.below(5))
          }
          if (chance.isTrue(0.7)) town.produce()
        }

        // All that is left goes to one that takes everything.
        for (const worker of alive) town.perform(town.works.onWorkerLost(worker))
        town.perform(town.works.onWorkerAdded('last'))
        town.says('last', 0, 1_000)
        town.says('last', town.to('last').length, 1_000)

        const total = town.works.currentSeqNr
        expect(total).toBeGreaterThan(5)
        expect(
          town.done.toSorted((a, b) => a - b),
          `seed ${seed}`,
        ).toEqual(Array.from({ length: total }, (_, i) => i + 1))
        expect(town.works.confirmedSeqNr).toBe(total)
      }
    },
  )
})
