import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import type { RequestOptions } from 'troupe/actor'
import { closedLoop, type Nodes, openLoop, startNodes } from './load.ts'

const NODES = 3
const WORK_MS = 20
const ASKS_PER_SECOND = 60
const TIMEOUT_MS = 2_000
const ENTITIES = 100

export interface Trigger {
  /**
   * `stall`: PostgreSQL completes no statement. `lock`: the table that the actors read is locked. `burst`: four times
   * the asks, beside ten `entity()` calls a second.
   */
  readonly kind: 'stall' | 'lock' | 'burst'
  readonly seconds: number
  readonly ask: RequestOptions
}

/** Runs steady asks on three nodes before, during and after a trigger. */
export async function recovery(trigger: Trigger) {
  const nodes = await startNodes(NODES, undefined, 'actors-app.ts', {
    WORK_MS: `${WORK_MS}`,
    KIND: trigger.kind,
    ASK: JSON.stringify({ timeoutMs: TIMEOUT_MS, ...trigger.ask }),
  })
  try {
    return await measure(nodes, trigger)
  } finally {
    await nodes.stop(trigger.kind === 'stall')
  }
}

async function measure(nodes: Nodes, { kind, seconds, ask: { attempts = 1 } }: Trigger) {
  const callsPerSecond = kind === 'burst' ? 10 : 0
  const calls = { sent: 0, confirmed: 0 }
  const ask = async (n: number) => {
    const signal = AbortSignal.timeout(attempts * TIMEOUT_MS)
    const text = await fetch(`${nodes.urls[n % NODES]}/${n}`, { signal })
      .then((reply) => reply.text())
      .catch(() => 'ASK_TIMED_OUT')
    assert.ok([`${n}`, 'ASK_TIMED_OUT', 'NOT_DELIVERED', 'OUTCOME_UNKNOWN'].includes(text), text)
    return text === `${n}`
  }
  const call = (n: number) => {
    const startedAt = performance.now()
    calls.sent++
    return nodes.post(n, `counter/${n % ENTITIES}/work`, [], TIMEOUT_MS).then(
      () => (calls.confirmed++, performance.now() - startedAt <= TIMEOUT_MS),
      () => false,
    )
  }
  const offer = (factor: number, forSeconds: number) =>
    Promise.all([
      openLoop(factor * ASKS_PER_SECOND, forSeconds, ask),
      openLoop(callsPerSecond, forSeconds, call),
    ])

  if (kind === 'lock') await execute(nodes.store, 'create table orders as select 1 as id')
  await offer(1, Math.min(seconds, 10))
  const [during] = await Promise.all([
    offer(kind === 'burst' ? 4 : 1, seconds),
    kind === 'stall' && stall(nodes.store, seconds),
    kind === 'lock' && execute(nodes.store, `lock table orders; select pg_sleep(${seconds})`),
  ])
  const after = await offer(1, kind === 'lock' ? 4 * seconds : Math.min(2 * seconds, 30))
  const lastFailed = (await Promise.all(after[0])).lastIndexOf(false)
  await Promise.all(after[1])

  let applied = 0
  await closedLoop(
    8,
    (n) => n < Math.min(ENTITIES, calls.sent),
    (n) => nodes.post(n, `counter/${n}/get`).then((count) => (applied += count as number)),
  )
  assert.ok(applied >= calls.confirmed && applied <= calls.sent, `${applied} calls were applied`)
  const inTime = async (all: Promise<boolean>[]) => (await Promise.all(all)).filter(Boolean).length
  return {
    /** From the trigger's end until the last ask that failed was sent. */
    recoverySeconds: (lastFailed + 1) / ASKS_PER_SECOND,
    /** The asks in time during the trigger, as a share of those that the handlers' time alone would allow. */
    answered: (await inTime(during[0])) / (((NODES * 1_000) / WORK_MS - callsPerSecond) * seconds),
    callsInTime: (await inTime(during[1])) / during[1].length,
  }
}

/** Runs the statements in one transaction. */
async function execute(store: string, statements: string) {
  const database = new pg.Client(store)
  await database.connect()
  await database.query(statements)
  await database.end()
}

async function stall(store: string, seconds: number) {
  const database = new pg.Client(store)
  await database.connect()
  const { rows } = await database.query(
    `select string_agg(format('troupe.%I', tablename), ', ') as tables from pg_tables where schemaname = 'troupe'`,
  )
  await database.query(`begin; lock table ${rows[0].tables}`)
  await sleep(seconds * 1_000)
  await database.end()
}
