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

const LEVELS: readonly (readonly [Level, WriteConsistency])[] = [
  ['local', writeLocal],
  ['local', writeLocal],
  ['majority', writeMajority({ timeoutMs: 3_000 })],
  ['majority', writeMajority({ timeoutMs: 3_000 })],
  ['majority', writeMajority()],
  ['all', writeAll({ timeoutMs: 3_000 })],
]
/** The codes with which a node that is stopping, or has a deleted key, rejects a write. */
const EXPECTED_ERRORS = ['NOT_CONFIRMED', 'KEY_DELETED']

/** The prefix of a key's name, which decides whether the key is durable. */
type Place = 'kept' | 'memory'

interface Operation extends Effect {
  run(data: DistributedData, options: Options): Promise<{ readonly type: string }>
  /** The operation that removes what this one has added. */
  readonly undo?: Operation
}

interface Options {
  readonly consistency: WriteConsistency
}

/** The increments of each kind of counter so far. */
type Increments = Record<'hits' | 'score' | 'votes', Operation[]>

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
  readonly #increments = {
    kept: { hits: [], score: [], votes: [] } as Increments,
    memory: { hits: [], score: [], votes: [] } as Increments,
  }
  #quietPeriods = 0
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
      for (; !state.isOver; await this.#world.clock.advance(this.#random.below(400)))
        if (this.#quietPeriods === 0 || this.#random.below(20) === 0) this.write()
    }
    await Promise.all([ended, write()])
  }

  /** Leaves out most writes until `work` has ended, so that a long wait costs little. */
  async quietDuring(work: Promise<unknown>): Promise<void> {
    this.#quietPeriods++
    await work.finally(() => this.#quietPeriods--)
  }

  /** Begins one write on a random node, if any serves. */
  write(): void {
    const writer = this.#pick(this.#fleet.serving)
    if (writer === undefined) return
    const { data } = writer.node!
    const [operation, [level, consistency]] = [this.#draw(data), this.#pick(LEVELS)!]
    if (operation === undefined) return
    const write = this.#ledger.begin(operation, level, writer)
    operation.run(data, { consistency }).then(
      ({ type }) => {
        if (type !== 'UpdateSuccess' && type !== 'DeleteSuccess') return
        this.#ledger.confirm(write)
        if (operation.undo !== undefined) this.#undoable.push(operation)
      },
      (error: Error & { code?: string }) => {
        if (!EXPECTED_ERRORS.includes(error.code ?? ''))
          this.#ledger.fail(`the ${operation.what} has thrown: ${error.message}`)
      },
    )
  }

  #draw(data: DistributedData): Operation | undefined {
    const id = this.#ids++
    const { now } = this.#world.clock
    const fillCart = () => putEntry(LWWMapKey.create(`cart/${id % 3}`), `e${id}`)
    if (this.hasOnlyCarts) return this.#pick([fillCart, fillCart, () => this.#undo(data)])!()
    const place = this.#pick(['kept', 'memory'] as const)!
    const { hits, score, votes } = this.#increments[place]
    const putItem = () => putEntry(LWWMapKey.create(`${place}/items`), `e${id}`)
    const added = (all: Operation[], create: (place: Place, n: number) => Operation) => () =>
      (all[all.length] = create(place, all.length))
    return this.#pick([
      putItem,
      putItem,
      ...(place === 'kept' ? [fillCart, fillCart, () => createBriefKey(`brief/${id}`, now)] : []),
      () => addTag(place, `t${id}`),
      () => createKey(`${place}/own-${id}`),
      () => setFlag(place, id, this.#replaced),
      added(hits, countHit),
      added(score, countScore),
      added(votes, countVote),
      this.#pick([() => resetScore(place, score, data), () => resetVotes(place, votes, data)])!,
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
  key: { readonly name: string },
  subject: string,
  has: (data: DistributedData) => boolean | undefined,
  add: Operation['run'],
  remove: Operation['run'],
): Operation {
  return {
    key,
    what: `addition of ${subject}`,
    count: (data) => (has(data) ? 1 : 0),
    run: add,
    undo: {
      key,
      isRemoval: true,
      what: `removal of ${subject}`,
      count: (data) => (has(data) ? 0 : 1),
      run: remove,
    },
  }
}

function putEntry(key: ReturnType<typeof LWWMapKey.create<string, number>>, id: string): Operation {
  return removable(
    key,
    `${id} in ${key.name}`,
    (data) => data.read(key)?.has(id),
    (data, options) => data.update(key, (map) => map.put(id, 1), options),
    (data, options) => data.update(key, (map) => map.remove(id), options),
  )
}

function addTag(place: Place, tag: string): Operation {
  const key = ORSetKey.create<string>(`${place}/tags`)
  return removable(
    key,
    `${tag} in ${key.name}`,
    (data) => data.read(key)?.has(tag),
    (data, options) => data.update(key, (set) => set.add(tag), options),
    (data, options) => data.update(key, (set) => set.remove(tag), options),
  )
}

function createKey(name: string): Operation {
  const key = LWWMapKey.create<string, number>(name)
  return removable(
    key,
    `the key ${name}`,
    (data) => data.read(key)?.has('x'),
    (data, options) => data.update(key, (map) => map.put('x', 1), options),
    (data, options) => data.delete(key, options),
  )
}

function createBriefKey(name: string, now: number): Operation {
  const key = LWWMapKey.create<string, number>(name)
  return {
    key,
    what: `addition of the key ${name}`,
    // A read would count as a use, and keep the key from expiring.
    count: (data) => ([...data.keys()].includes(name) ? 1 : 0),
    expiresAt: now + EXPIRE_AFTER_MS['brief/*'],
    run: (data, options) => data.update(key, (map) => map.put('x', 1), options),
  }
}

/** Any concurrent write may win, so this one is missing only if the flag is unset or has a value that it replaced. */
function setFlag(
  place: Place,
  value: number,
  replaced: Map<number, number | undefined>,
): Operation {
  const key = LWWRegisterKey.create<number>(`${place}/flag`)
  return {
    key,
    what: `write of ${value} to ${key.name}`,
    count(data) {
      const shown = data.read(key)?.value
      let older = replaced.get(value)
      while (older !== undefined && older !== shown) older = replaced.get(older)
      return older === shown ? 0 : 1
    },
    run: (data, options) =>
      data.update(
        key,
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

const scoreKey = (place: Place, counter: number) =>
  ResettableCounterKey.create(`${place}/score-${counter}`)
const votesKey = (place: Place) => PNCounterMapKey.create<string>(`${place}/votes`)

function countHit(place: Place, n: number): Operation {
  const { counter, amount, read } = digitOf(n)
  const key = GCounterKey.create(`${place}/hits-${counter}`)
  return {
    key,
    what: `increment ${n} of ${key.name}`,
    count: (data) => read(data.read(key)?.value),
    run: (data, options) => data.update(key, (hits) => hits.increment(amount), options),
  }
}

function countScore(place: Place, n: number): Operation {
  const { counter, amount, read } = digitOf(n)
  const key = scoreKey(place, counter)
  return {
    key,
    what: `increment ${n} of ${key.name}`,
    count: (data) => read(data.read(key)?.value),
    run: (data, options) => data.update(key, (score) => score.increment(amount), options),
  }
}

/** Even entries count up, and odd entries down. */
function countVote(place: Place, n: number): Operation {
  const { counter, amount, read } = digitOf(n)
  const [key, entry] = [votesKey(place), `v${counter}`]
  const change = counter % 2 === 0 ? 'increment' : 'decrement'
  return {
    key,
    what: `${change} ${n} of ${key.name}`,
    count: (data) => read(data.read(key)?.get(entry)),
    run: (data, options) => data.update(key, (votes) => votes[change](entry, amount), options),
  }
}

function resetScore(place: Place, all: Operation[], data: DistributedData): Operation | undefined {
  return resetLatest(
    all,
    data,
    (counter) => (writer, options) =>
      writer.update(scoreKey(place, counter), (score) => score.reset(), options),
  )
}

function resetVotes(place: Place, all: Operation[], data: DistributedData): Operation | undefined {
  return resetLatest(
    all,
    data,
    (counter) => (writer, options) =>
      writer.update(votesKey(place), (votes) => void votes.remove(`v${counter}`), options),
  )
}

/** Resets the counter of the latest increment. That must undo the increments that `data` shows, and no other. */
function resetLatest(
  increments: Operation[],
  data: DistributedData,
  reset: (counter: number) => Operation['run'],
): Operation | undefined {
  const { counter } = digitOf(increments.length - 1)
  const seen = increments.slice(counter * DIGITS).filter(({ count }) => count(data) === 1)
  if (seen.length === 0) return undefined
  for (const increment of seen) increment.isUndone = true
  return {
    key: seen[0]!.key,
    isRemoval: true,
    what: `reset of ${seen.length} counts, from the ${seen[0]!.what}`,
    count: (replica) => (seen.some(({ count }) => count(replica) > 0) ? 0 : 1),
    run: reset(counter),
  }
}
