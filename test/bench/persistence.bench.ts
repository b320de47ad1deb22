import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import {
  DurableState,
  Effect,
  memoryStore,
  Persistence,
  type PersistenceStore,
  type Write,
} from '@troupe/persistence'
import { lmdbStore } from '@troupe/persistence/lmdb'
import { groupCommitCases } from './group-commit.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { BenchSystem } from './harness/bench-system.ts'
import { verify } from './harness/measure.ts'

/** Actors whose state is in a store, beside the store by itself. */
export const suite: Suite = ({ quick }) => [
  writes('memory', quick ? 1_000 : 20_000, () => memoryStore()),
  writes('lmdb', quick ? 500 : 10_000, inFile),
  recovery('memory', quick ? 500 : 20_000, () => memoryStore()),
  recovery('lmdb', quick ? 500 : 20_000, inFile),
  ...groupCommitCases(quick),
]

interface Add {
  readonly by: number
  readonly replyTo: ActorRef<number>
}

const counter = (id: string): Behavior<Add> =>
  DurableState.behavior<Add, number>({
    id,
    empty: 0,
    onCommand: (count, { by, replyTo }) =>
      by === 0
        ? Effect.reply(replyTo, count)
        : Effect.persist(count + by, (now) => replyTo.tell(now)),
  })

/**
 * Each of 1,000 actors adds to its number again and again, each time when the last one is confirmed. The
 * floor makes the same writes, as many at a time, without actors and codecs.
 */
function writes(name: string, count: number, open: () => PersistenceStore): BenchCase {
  const actors = Math.min(1_000, count)
  const bench = new Bench(open())
  let round = 0
  const ids = (): string[] => {
    round++
    return Array.from({ length: actors }, (_, i) => `${round}-${i}`)
  }
  return {
    name: `durable-writes-${name}`,
    unit: 'writes/s',
    open: () => bench.open(),
    ours: async () => {
      const { refs, stop } = await bench.start(ids())
      await Promise.all(refs.map((ref) => ask(ref, 0)))
      const value = await perSecond(count, () => repeat(refs, count / actors, (ref) => ask(ref, 1)))
      verify('sum', sum(await Promise.all(refs.map((ref) => ask(ref, 0)))), count)
      await stop()
      return value
    },
    rawName: 'the store by itself',
    raw: async () => {
      const revisions = new Map(ids().map((id) => [id, 0]))
      const value = await perSecond(count, () =>
        repeat([...revisions.keys()], count / actors, async (id) => {
          const after = revisions.get(id) ?? 0
          const { type } = await bench.store.write(changeOf(id, after))
          if (type === 'Written') revisions.set(id, after + 1)
        }),
      )
      verify('sum', sum([...revisions.values()]), count)
      return value
    },
    rounds: { rounds: 5, warmUps: 1 },
    close: () => bench.close(),
  }
}

/** As many actors start at once and load what was stored; the floor is as many loads. */
function recovery(name: string, count: number, open: () => PersistenceStore): BenchCase {
  const bench = new Bench(open())
  const ids = Array.from({ length: count }, (_, i) => `kept-${i}`)
  return {
    name: `recovery-${name}`,
    unit: 'actors/s',
    open: async () => {
      await bench.open()
      await Promise.all(ids.map((id) => bench.store.write(changeOf(id, 0))))
    },
    ours: async () => {
      let family: Family | undefined
      const value = await perSecond(count, async () => {
        family = await bench.start(ids)
        verify('sum', sum(await Promise.all(family.refs.map((ref) => ask(ref, 0)))), count)
      })
      await family?.stop()
      return value
    },
    rawName: 'the store by itself',
    raw: () =>
      perSecond(count, async () => {
        const loaded = await Promise.all(ids.map((id) => bench.store.load(id, 0)))
        verify(
          'revisions',
          sum(loaded.map((each) => ('revision' in each ? each.revision : 0))),
          count,
        )
      }),
    rounds: { rounds: 3, warmUps: 1 },
    close: () => bench.close(),
  }
}

/** A system with a store of its own. */
class Bench {
  readonly store: PersistenceStore
  readonly #host = new BenchSystem()

  constructor(store: PersistenceStore) {
    this.store = store
  }

  async open(): Promise<void> {
    this.#host.open()
    // Answers when the store is open.
    await Persistence.start(this.#host.system, { store: this.store }).ids({ limit: 1 })
  }

  /** Starts an actor for each id, all of them children of one, and returns them with their parent. */
  start(ids: readonly string[]): Promise<Family> {
    return new Promise((resolve) => {
      const parent = this.#host.start(
        Behaviors.setup<'Stop'>((context) => {
          const refs = ids.map((id) => context.spawn(counter(id)))
          resolve({ refs, stop: () => this.#stop(parent) })
          return Behaviors.receive(() => Behaviors.stopped)
        }),
      )
    })
  }

  #stop(parent: ActorRef<'Stop'>): Promise<void> {
    parent.tell('Stop')
    return this.#host.terminated(parent)
  }

  close(): Promise<void> {
    return this.#host.close()
  }
}

interface Family {
  readonly refs: readonly ActorRef<Add>[]
  readonly stop: () => Promise<void>
}

/** An LMDB file that is gone afterwards. */
function inFile(): PersistenceStore {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  const store = lmdbStore({ path: join(folder, 'states.mdb') })
  const close = store.close.bind(store)
  store.close = async () => {
    await close()
    rmSync(folder, { recursive: true })
  }
  return store
}

const ask = (ref: ActorRef<Add>, by: number): Promise<number> =>
  ref.ask<number>((replyTo) => ({ by, replyTo }), { timeoutMs: 60_000 })

/** What an actor writes that adds 1 to its number. */
const changeOf = (id: string, after: number): Write => ({
  id,
  epoch: 0,
  after,
  events: [],
  state: { bytes: new TextEncoder().encode(String(after + 1)), version: 1 },
  forgetUpTo: 0,
  tags: [],
})

/** Each of them `times` times, one after another, and all side by side. */
async function repeat<T>(all: readonly T[], times: number, act: (one: T) => Promise<unknown>) {
  await Promise.all(
    all.map(async (one) => {
      for (let i = 0; i < times; i++) await act(one)
    }),
  )
}

async function perSecond(count: number, act: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await act()
  return (count * 1_000) / (performance.now() - startedAt)
}

const sum = (numbers: readonly number[]): number => numbers.reduce((all, each) => all + each, 0)
