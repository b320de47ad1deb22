import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ActorRef } from '@troupe/actor'
import {
  Effect,
  EventSourced,
  jsonCodec,
  Persistence,
  type PersistenceStore,
} from '@troupe/persistence'
import { lmdbStore } from '@troupe/persistence/lmdb'
import { postgresStore } from '@troupe/persistence/postgres'
import { open } from 'lmdb'
import type pg from 'pg'
import { postgresPool } from '../processes/support/postgres-pool.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { type Account, type Form, type Order, orderOf, startAccounts } from './accounts.ts'
import type { BenchCase } from './harness/bench-case.ts'
import { BenchSystem } from './harness/bench-system.ts'
import { verify } from './harness/measure.ts'

/** Durable entities beside plain `pg` and raw `lmdb`. Both sides reply only when the write is on disk. */
export function groupCommitCases(quick: boolean): BenchCase[] {
  const ms = quick ? 20 : 800
  const hasPostgres = postgresPrograms() !== undefined
  const kinds: Kind[] = hasPostgres ? ['postgres', 'lmdb'] : ['lmdb']
  return [
    ...kinds.flatMap((kind) => [
      ...(['entity', 'serial'] as const).map((form) =>
        deposits(`many-${form}-${kind}`, kind, { entities: 1_000, ms, form }),
      ),
      ...(['entity', 'pipelined', 'serial'] as const).map((form) =>
        deposits(`hot-${form}-${kind}`, kind, { entities: 1, ms, form }),
      ),
    ]),
    ...(hasPostgres ? [replay(quick ? 2_000 : 100_000)] : []),
  ]
}

type Kind = 'postgres' | 'lmdb'

/** A store, and the same database without Troupe. */
interface Backend {
  readonly store: PersistenceStore
  deposit(id: string, order: Order): Promise<unknown>
  total(): Promise<number>
  close(): Promise<void>
}

const IN_FLIGHT = 256
const ROUNDS = { rounds: 9, warmUps: 2 }
const PATIENCE = { timeoutMs: 60_000 }

function deposits(
  name: string,
  kind: Kind,
  { entities, ms, form }: { entities: number; ms: number; form: Form },
): BenchCase {
  const ids = Array.from({ length: entities }, (_, i) => `a${i}`)
  const confirmed = { ours: 0, raw: 0 }
  let backend: Backend
  let accounts: Awaited<ReturnType<typeof startAccounts>>
  const rate = async (
    side: 'ours' | 'raw',
    deposit: (i: number) => Promise<unknown>,
  ): Promise<number> => {
    const startedAt = performance.now()
    let count = 0
    await Promise.all(
      Array.from({ length: Math.max(entities, IN_FLIGHT) }, async () => {
        do await deposit(count++)
        while (performance.now() - startedAt < ms)
      }),
    )
    confirmed[side] += count
    return (count * 1_000) / (performance.now() - startedAt)
  }
  return {
    name,
    unit: 'writes/s',
    rounds: ROUNDS,
    async open() {
      backend = kind === 'lmdb' ? lmdb() : await postgres(ids)
      accounts = await startAccounts(backend.store)
    },
    async ours() {
      const value = await rate('ours', (i) =>
        accounts.deposit(form, ids[i % entities] as string, orderOf(i)),
      )
      verify('stored deposits', await accounts.stored(form, ids), confirmed.ours)
      return value
    },
    rawName: kind === 'lmdb' ? 'raw lmdb' : 'plain UPDATE',
    async raw() {
      const value = await rate('raw', (i) =>
        backend.deposit(ids[i % entities] as string, orderOf(i)),
      )
      verify('stored deposits', await backend.total(), confirmed.raw)
      return value
    },
    close: () => accounts.stop().then(() => backend.close()),
  }
}

function replay(count: number): BenchCase {
  const host = new BenchSystem()
  const id = 'journal'
  const onEvent = (seen: number, { seq }: Order): number => (seq === seen ? seen + 1 : NaN)
  let backend: Awaited<ReturnType<typeof postgres>>
  const rate = async (read: () => Promise<number>): Promise<number> => {
    const startedAt = performance.now()
    verify('events in order', await read(), count)
    return (count * 1_000) / (performance.now() - startedAt)
  }
  const journal = EventSourced.behavior<{ replyTo: ActorRef<number> }, Order, number>({
    id,
    empty: 0,
    onEvent,
    onCommand: (seen, { replyTo }) => Effect.reply(replyTo, seen),
  })
  return {
    name: 'replay-postgres',
    unit: 'events/s',
    rounds: ROUNDS,
    async open() {
      backend = await postgres([])
      host.open()
      const persistence = Persistence.start(host.system, { store: backend.store })
      const codec = jsonCodec<Order>()
      for (let after = 0; after < count; after += 1_000) {
        const events = Array.from({ length: 1_000 }, (_, i) => codec.encode(orderOf(after + i)))
        await persistence.write({
          id,
          epoch: 0,
          after,
          events,
          state: undefined,
          forgetUpTo: 0,
          tags: [],
        })
      }
      await backend.pool.query(`create table journal as
          select id, revision as seq, convert_from(bytes, 'UTF8')::json as event from troupe.events;
        alter table journal add primary key (id, seq);
        analyze journal`)
    },
    ours: () => rate(() => host.start(journal).ask<number>((replyTo) => ({ replyTo }), PATIENCE)),
    rawName: 'paged SELECT',
    raw: () =>
      rate(async () => {
        for (let seen = 0; ;) {
          const { rows } = await backend.pool.query<{ event: Order }>(
            'select event from journal where id = $1 and seq > $2 order by seq limit 1000',
            [id, seen],
          )
          for (const { event } of rows) seen = onEvent(seen, event)
          if (rows.length < 1_000) return seen
        }
      }),
    close: () => host.close().then(() => backend.close()),
  }
}

async function postgres(ids: readonly string[]): Promise<Backend & { readonly pool: pg.Pool }> {
  const server = await startPostgres(postgresPrograms() as string, 'on')
  const store = postgresStore({ url: server.url })
  const pool = postgresPool(server.url)
  await pool.query(
    'create table accounts (id text primary key, balance int default 0, orders jsonb)',
  )
  await pool.query('insert into accounts (id) select unnest($1::text[])', [ids])
  return {
    store,
    pool,
    deposit: (id, order) =>
      pool.query(
        'update accounts set balance = balance + 1, orders = $2 where id = $1 returning balance',
        [id, JSON.stringify([order])],
      ),
    total: async () =>
      Number((await pool.query<{ sum: string }>('select sum(balance) from accounts')).rows[0]?.sum),
    close: () => Promise.all([store.close(), pool.end()]).then(() => server.stop()),
  }
}

function lmdb(): Backend {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  const store = lmdbStore({ path: join(folder, 'states.mdb') })
  const raw = open<Account, string>({
    path: join(folder, 'raw.mdb'),
    encoding: 'json',
    overlappingSync: false,
  })
  return {
    store,
    deposit: (id, order) =>
      raw.transaction(
        () => void raw.put(id, { balance: (raw.get(id)?.balance ?? 0) + 1, orders: [order] }),
      ),
    total: async () => [...raw.getRange()].reduce((sum, { value }) => sum + value.balance, 0),
    close: () =>
      Promise.all([store.close(), raw.close()]).then(() => rmSync(folder, { recursive: true })),
  }
}
