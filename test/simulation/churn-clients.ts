/** The clients of a churn simulation. Each of their writes has an effect that no other write has. */
import {
  type DistributedData,
  GCounterKey,
  LWWMapKey,
  LWWRegisterKey,
  ORSetKey,
  PNCounterMapKey,
  ResettableCounterKey,
  type WriteConsistency,
  writeAll,
  writeLocal,
  writeMajority,
} from 'troupe/replicator'
import type { Simulation } from 'troupe/testkit/simulation'
import { type Fleet, HOUR, MINUTE } from './churn-fleet.ts'
import type { Effect, Ledger, Level } from './churn-ledger.ts'

export const DURABLE_KEYS = ['kept/*', 'cart/*', 'brief/*']
/** No run lasts as long as a cart. */
export const EXPIRE_AFTER_MS = { 'cart/*': 90 * 24 * HOUR, 'brief/*': 15 * MINUTE }

const CONSISTENCIES: Record<Level, WriteConsistency> = {
  local: writeLocal,
  majority: writeMajority({ timeoutMs: 3_000 }),
  all: writeAll({ timeoutMs: 3_000 }),
}
const LEVELS = ['local', 'majority', 'majority', 'majority', 'all'] as const
const Items = LWWMapKey.create<string, number>('kept/items')
const Tags = ORSetKey.create<string>('kept/tags')
const Flag = LWWRegisterKey.create<number>('kept/flag')
const Votes = PNCounterMapKey.create<string>('kept/votes')

interface Operation extends Effect {
  run(data: DistributedData, options: Options): Promise<{ readonly type: string }>
  /** The operation that removes what this one has added. */
  readonly undo?: Operation
}

interface Options {
  readonly consistency: WriteConsistency
}

export class Clients {
  /** A start restores the keys that can expire last, so any other key can hide a fault of that step. */
  readonly hasOnlyCarts: boolean
  readonly #world: Simulation
  readonly #fleet: Fleet
  readonly #ledger: Ledger
  readonly #random: ReturnType<Simulation['random']>
  /** The confirmed operations that no client has undone yet. */
  readonly #undoable: Operation[] = []
  /** The value of the flag that each write of the flag has replaced. */
  readonly #replaced = new Map<number, number | undefined>()
  readonly #increments = { hits: 0, score: 0, votes: 0 }
  #ids = 0

  constructor(world: Simulation, fleet: Fleet, ledger: Ledger) {
    this.hasOnlyCarts = world.seed % 7 === 0
    this.#world = world
    this.#fleet = fleet
    this.#ledger = ledger
    this.#random = world.random('clients')
  }

  /** Writes about five times a second, until `work` has ended. */
  async writeDuring(work: Promise<unknown>): Promise<void> {
    const state = { isOver: false }
    const ended = work.finally(() => (state.isOver = true))
    const write = async () => {
      for (; !state.isOver; await this.#world.clock.advance(this.#random.below(400))) this.write()
    }
    await Promise.all([ended, write()])
  }

  /** Begins one write on a random node, if any serves. */
  write(): void {
    const writer = this.#pick(this.#fleet.serving)
    if (writer === undefined) return
    const { data } = writer.node!
    const [operation, level] = [this.#draw(data), this.#pick(LEVELS)!]
    if (operation === undefined) return
    const write = this.#ledger.begin(operation, level, writer)
    operation.run(data, { consistency: CONSISTENCIES[level] }).then(
      ({ type }) => {
        if (type === 'ModifyFailure') this.#ledger.fail(`the ${operation.what} has thrown`)
        if (type !== 'UpdateSuccess' && type !== 'DeleteSuccess') return
        this.#ledger.confirm(write)
        if (operation.undo !== undefined) this.#undoable.push(operation)
      },
      // A node that has stopped rejects the write.
      () => {},
    )
  }

  #draw(data: DistributedData): Operation | undefined {
    const id = this.#ids++
    const { now } = this.#world.clock
    const fillCart = () => putEntry(LWWMapKey.create(`cart/${id % 3}`), `e${id}`)
    if (this.hasOnlyCarts) return this.#pick([fillCart, fillCart, () => this.#undo(data)])!()
    return this.#pick([
      () => putEntry(Items, `e${id}`),
      () => putEntry(Items, `e${id}`),
      fillCart,
      fillCart,
      () => addTag(`t${id}`),
      () => createKey(`kept/own-${id}`),
      () => createBriefKey(`brief/${id}`, now),
      () => setFlag(id, this.#replaced),
      () => countHit(this.#increments.hits++),
      () => countScore(this.#increments.score++),
      () => countVote(this.#increments.votes++),
      () => this.#undo(data),
      () => this.#undo(data),
    ])!()
  }

  /** Chooses something to remove that this replica has. A removal need not affect what its replica has not seen. */
  #undo(data: DistributedData): Operation | undefined {
    const operation = this.#pick(this.#undoable)
    if (operation?.count(data) !== 1) return undefined
    this.#undoable.splice(this.#undoable.indexOf(operation), 1)
    operation.isUndone = true
    return operation.undo
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items.length === 0 ? undefined : items[this.#random.below(items.length)]
  }
}

/** Pairs an addition with the removal that undoes it. */
function removable(
  subject: string,
  has: (data: DistributedData) => boolean | undefined,
  add: Operation['run'],
  remove: Operation['run'],
): Operation {
  return {
    what: `addition of ${subject}`,
    count: (data) => (has(data) ? 1 : 0),
    run: add,
    undo: { what: `removal of ${subject}`, count: (data) => (has(data) ? 0 : 1), run: remove },
  }
}

function putEntry(key: typeof Items, id: string): Operation {
  return removable(
    `${id} in ${key.name}`,
    (data) => data.read(key)?.has(id),
    (data, options) => data.update(key, (map) => map.put(id, 1), options),
    (data, options) => data.update(key, (map) => map.remove(id), options),
  )
}

function addTag(tag: string): Operation {
  return removable(
    `${tag} in ${Tags.name}`,
    (data) => data.read(Tags)?.has(tag),
    (data, options) => data.update(Tags, (set) => set.add(tag), options),
    (data, options) => data.update(Tags, (set) => set.remove(tag), options),
  )
}

function createKey(name: string): Operation {
  const key = LWWMapKey.create<string, number>(name)
  return removable(
    `the key ${name}`,
    (data) => data.read(key)?.has('x'),
    (data, options) => data.update(key, (map) => map.put('x', 1), options),
    (data, options) => data.delete(key, options),
  )
}

function createBriefKey(name: string, now: number): Operation {
  const key = LWWMapKey.create<string, number>(name)
  return {
    what: `addition of the key ${name}`,
    // A read would count as a use, and keep the key from expiring.
    count: (data) => ([...data.keys()].includes(name) ? 1 : 0),
    expiresAt: now + EXPIRE_AFTER_MS['brief/*'],
    run: (data, options) => data.update(key, (map) => map.put('x', 1), options),
  }
}

/** Any concurrent write may win, so this one is missing only if the flag is unset or has a value that it replaced. */
function setFlag(value: number, replaced: Map<number, number | undefined>): Operation {
  return {
    what: `write of ${value} to ${Flag.name}`,
    count(data) {
      const shown = data.read(Flag)?.value
      let older = replaced.get(value)
      while (older !== undefined && older !== shown) older = replaced.get(older)
      return older === shown ? 0 : 1
    },
    run: (data, options) =>
      data.update(
        Flag,
        (flag) => {
          replaced.set(value, flag.value)
          flag.set(value)
        },
        options,
      ),
  }
}

/** The increments that share one counter. Twice their sum is still a safe integer. */
const DIGITS = 24

/**
 * Gives increment `n` a counter, and a digit of its own in that counter's base-4 value. The digit then shows how often
 * the increment was counted, whatever has become of the others.
 */
function digitOf(n: number) {
  const amount = 4 ** (n % DIGITS)
  const read = (total = 0) => Math.floor(Math.abs(total) / amount) % 4
  return { counter: Math.floor(n / DIGITS), amount, read }
}

function countHit(n: number): Operation {
  const { counter, amount, read } = digitOf(n)
  const key = GCounterKey.create(`kept/hits-${counter}`)
  return {
    what: `increment ${n} of ${key.name}`,
    count: (data) => read(data.read(key)?.value),
    run: (data, options) => data.update(key, (hits) => hits.increment(amount), options),
  }
}

function countScore(n: number): Operation {
  const { counter, amount, read } = digitOf(n)
  const key = ResettableCounterKey.create(`kept/score-${counter}`)
  return {
    what: `increment ${n} of ${key.name}`,
    count: (data) => read(data.read(key)?.value),
    run: (data, options) => data.update(key, (score) => score.increment(amount), options),
  }
}

/** Even entries count up, and odd entries down. */
function countVote(n: number): Operation {
  const { counter, amount, read } = digitOf(n)
  const entry = `v${counter}`
  const change = counter % 2 === 0 ? 'increment' : 'decrement'
  return {
    what: `${change} ${n} of ${Votes.name}`,
    count: (data) => read(data.read(Votes)?.get(entry)),
    run: (data, options) => data.update(Votes, (votes) => votes[change](entry, amount), options),
  }
}
