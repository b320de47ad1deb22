/**
 * Gives a `troupe dev` cluster exclusive use of its database. A reload evicts all local nodes at once, and an outside
 * node could not link to the cluster.
 */
import { postgresClientClass, PostgresDatabase } from '@troupe/storage'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { TroupeError } from '../../errors.ts'
import { notOpened } from '../open-store.ts'

/**
 * Locks the database, and returns the unlock function. Rejects with START_FAILED if the database is unusable or in use.
 */
export async function lockDatabase(url: string): Promise<() => void> {
  const database = new PostgresDatabase(
    { url, connectionsMax: 1 },
    { Pool: pg.Pool, Client: pg.Client, applicationName: 'troupe-dev', Invalid: TroupeError },
  )
  let holder: pg.Client | undefined
  try {
    // Query through `database` first, because its connection errors include advice.
    await database.query('select 1')
    // Retry, because a killed launcher's nodes take a moment to exit.
    for (let attempt = 0; holder === undefined; attempt++) {
      if (attempt === 8) throw inUse(database.displayAddress, 'another troupe dev or troupe start')
      if (attempt > 0) await sleep(250)
      holder = await acquire(url, `${TRY_LOCK} and not exists (${OTHER_NODES})`)
    }
  } catch (cause) {
    throw notOpened(database.displayAddress, cause)
  } finally {
    await database.close()
  }
  const released = new AbortController()
  void keep(url, holder, released.signal)
  return () => released.abort()
}

export async function refuseLockedDatabase(database: PostgresDatabase): Promise<void> {
  const [row] = await database
    .query<{ is_free: boolean }>(`select pg_try_advisory_xact_lock_shared(${KEY}) as is_free`)
    // Ignore failures: the node's next use of the store reports them.
    .catch(() => [])
  if (row?.is_free === false) throw inUse(database.displayAddress, 'troupe dev')
}

/**
 * Tries to take the lock. The lock belongs to an open transaction, so disconnecting releases it even behind a
 * connection pooler.
 */
async function acquire(url: string, condition: string): Promise<pg.Client | undefined> {
  const Client = postgresClientClass(pg.Client, url)
  const client = new Client({
    application_name: 'troupe-dev',
    connectionTimeoutMillis: TIMEOUT_MS,
    query_timeout: TIMEOUT_MS,
  }).on('error', () => {})
  let isHeld = false
  try {
    await client.connect()
    await client.query(
      'begin isolation level read committed; set local idle_in_transaction_session_timeout = 0',
    )
    const { rows } = await client.query<{ is_held: boolean }>(`select ${condition} as is_held`)
    isHeld = rows[0]?.is_held === true
    return isHeld ? client : undefined
  } finally {
    if (!isHeld) void client.end()
  }
}

/** Holds the lock until `signal` aborts, reacquiring it after a database restart. */
async function keep(url: string, first: pg.Client, signal: AbortSignal): Promise<void> {
  let holder: pg.Client | undefined
  const hold = (client: pg.Client | undefined): void => {
    holder = client?.once('end', () => (holder = undefined))
  }
  for (hold(first); !signal.aborted; await sleep(1_000, undefined, { signal }).catch(() => {}))
    if (holder === undefined) hold(await acquire(url, TRY_LOCK).catch(() => undefined))
  await holder?.end()
}

function inUse(place: string, user: string): TroupeError {
  return new TroupeError(
    'START_FAILED',
    `the store (${place}) is in use by ${user}; stop it, or choose another database with --store`,
  )
}

/** "troupe" in ASCII. */
const KEY = 0x74_72_6f_75_70_65
const TRY_LOCK = `pg_try_advisory_xact_lock(${KEY})`
/**
 * Selects the coordination connections of running nodes. Skips connections that have been idle for 5 s, because a
 * pooler may keep them open after their node exits. A connection is never skipped if PostgreSQL hides its idle time, as
 * it can for other roles.
 */
const OTHER_NODES = `select from pg_stat_activity where datname = current_database()
  and application_name = 'troupe-coordination' and pid <> pg_backend_pid()
  and coalesce(state_change > now() - interval '5 s', true)`
const TIMEOUT_MS = 10_000
