import type { FaultPlan } from './fault-plan.ts'

/** A run's faults and operations, as data for replaying or shrinking it. */
export interface Story {
  /** The fault plans, in execution order. */
  readonly plans: readonly FaultPlan[]
  /** The indexes of the executed operations, by workload name. */
  readonly workloads: Readonly<Record<string, readonly number[]>>
}

/**
 * Records a run's faults and operations. Given a `script`, all or part of an earlier recording of the same seed, it
 * replays that instead. Other random choices are unaffected, because their streams are independent.
 */
export class StoryBook {
  readonly #script: Story | undefined
  readonly #plans: FaultPlan[] = []
  readonly #workloads = new Map<string, readonly number[]>()
  readonly #operations = new Map<string, readonly unknown[]>()

  constructor(script?: Story) {
    this.#script = script
  }

  get story(): Story {
    return { plans: [...this.#plans], workloads: Object.fromEntries(this.#workloads) }
  }

  /** The operations that were carried out, by workload. */
  get operations(): Readonly<Record<string, readonly unknown[]>> {
    return Object.fromEntries(this.#operations)
  }

  /** Records and returns the script's next plan, or else `drawn`. */
  plan(drawn: FaultPlan): FaultPlan {
    const plan = this.#script?.plans[this.#plans.length] ?? drawn
    this.#plans.push(plan)
    return plan
  }

  /** Records and returns the operations that the script selects, by default all. */
  workload<T>(name: string, operations: readonly T[]): readonly T[] {
    const all = operations.map((_, place) => place)
    const script = this.#script?.workloads[name]
    const places = script === undefined ? all : all.filter((place) => script.includes(place))
    const chosen = places.map((place) => operations[place] as T)
    this.#workloads.set(name, places)
    this.#operations.set(name, chosen)
    return chosen
  }
}

/** Each simulation's recorder, keyed by its network, which every `Stage` has. */
const books = new WeakMap<object, StoryBook>()

export function keepBook(network: object, book: StoryBook): void {
  books.set(network, book)
}

export function bookOf(network: object): StoryBook | undefined {
  return books.get(network)
}
