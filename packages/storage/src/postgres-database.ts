import { reasonOf } from '@troupe/actor/spi'
import { postgresClientClass, type PostgresClientClass } from './postgres-client.ts'
import {
  DURABLE_COMMIT,
  sqlFunctionNames,
  MIGRATION_TIMEOUT_MS,
  type PostgresLayout,
  postgresMigrationSql,
  quotedName,
  type SettingError,
  tuningSql,
} from './postgres-schema.ts'

/** The part of `pg.Pool` that a store uses. */
export interface PostgresPool {
  /** Checks out a connection. */
  connect(): Promise<PostgresClient>
}

interface PostgresClient {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>
  release(destroy?: boolean): void
  on(event: 'error', listener: () => void): unknown
  off(event: 'error', listener: () => void): unknown
}

interface OwnPool extends PostgresPool {
  on(event: 'error', listener: () => void): unknown
  end(): Promise<void>
}

interface Options {
  readonly url?: string
  readonly pool?: PostgresPool
  readonly schema?: string
  readonly connectionsMax?: number
}

interface Driver {
  /** The `pg.Pool` class, passed in because this package does not load the driver. */
  readonly Pool: new (config: object) => OwnPool
  readonly Client: PostgresClientClass
  readonly applicationName: string
  readonly Invalid: SettingError
}

/**
 * Connections, timeouts and migrations of a store in PostgreSQL. Every call is one statement and leaves no
 * session state, so it works through PgBouncer in transaction mode and on the application's own pool.
 */
export class PostgresDatabase {
  readonly #options: Options
  readonly #driver: Driver
  readonly #schema: string
  readonly #quotedSchema: string
  #ownPool: OwnPool | undefined
  #closing: Promise<void> | undefined
  /** The last statement and its expansion, because a busy node repeats one statement. */
  #last = { text: '', sql: '' }
  /** Host, database and schema, without credentials. */
  readonly displayAddress: string
  /** The timeout of one statement, including the wait for a connection. */
  timeoutMs = 10_000

  constructor(options: Options, driver: Driver) {
    const { url, pool, schema = 'troupe', connectionsMax = 10 } = options
    const { Invalid } = driver
    this.#quotedSchema = quotedName('schema', schema, Invalid)
    if (pool !== undefined && (url !== undefined || typeof pool?.connect !== 'function')) {
      throw new Invalid(
        'INVALID_SETTING',
        'pool must be a pg.Pool, and replaces url; set one of them',
      )
    }
    // The driver reads 0 and NaN as its default.
    if (connectionsMax < 0) {
      throw new Invalid('INVALID_SETTING', `connectionsMax must be >= 1, got ${connectionsMax}`)
    }
    if (typeof url === 'string' && hasSeveralHosts(url)) {
      throw new Invalid(
        'INVALID_SETTING',
        'url lists several hosts, and the driver takes only one; use a DNS name or a proxy that follows the primary',
      )
    }
    const address = pool === undefined ? addressOf(url) : "the application's pool"
    if (address === undefined) {
      throw new Invalid(
        'INVALID_SETTING',
        'url must be like postgresql://user:password@host:5432/database, without quotes and with special ' +
          `characters percent-encoded; ${url ? 'it is not shown because it may hold a password' : 'it is missing'}`,
      )
    }
    this.displayAddress = `${address}, schema ${schema}`
    this.#options = { ...options, connectionsMax }
    this.#driver = driver
    this.#schema = schema
  }

  /** Migrates if needed and checks privileges. With current, tuned tables it takes no lock and changes nothing. */
  async open(layout: PostgresLayout, role?: string): Promise<void> {
    const version = await this.checkSchema(layout)
    const latest = layout.migrations.length
    if (version === latest && role === undefined) {
      const block = layout.tuning && tuningSql(layout.tuning, this.#schema, this.#quotedSchema)
      // Tuning is optional, and the next start tries again.
      if (block)
        await this.#runWithTimeout(`do $tuning$${block} $tuning$`, [], this.timeoutMs).catch(ignore)
      return
    }
    const options = { schema: this.#schema, ...(role !== undefined && { role }) }
    const script = postgresMigrationSql(layout, options, this.#driver.Invalid)
    await this.#runWithTimeout(script, [], MIGRATION_TIMEOUT_MS).catch((error: unknown) => {
      throw errorWithAdvice(
        error,
        version < latest ? `the migration from version ${version} to ${latest} failed: ` : '',
      )
    })
    await this.checkSchema(layout)
  }

  /** Returns the stored version. Rejects a newer one, and missing privileges on current tables. Changes nothing. */
  async checkSchema(layout: PostgresLayout): Promise<number> {
    const { versionTable, migrations } = layout
    const [found] = await this.query<{ read_only: string; is_marked: boolean }>(INSPECT, [
      this.#schema,
      versionTable,
    ])
    if (found?.read_only === 'on') {
      // Fail a statement on purpose to close this read-only connection, because a new one may reach the new primary.
      await this.query('do $$ begin raise read_only_sql_transaction; end $$')
    }
    const [latest] =
      found?.is_marked === true
        ? await this.query<{ max: number | null }>(
            `select max(version) from SCHEMA.${versionTable}`,
          )
        : []
    const version = Number(latest?.max ?? 0)
    if (version > migrations.length) {
      throw new Error(
        `the schema has version ${version}, newer than version ${migrations.length} of this release; run a newer release`,
      )
    }
    if (version < migrations.length) return version
    const needs = Object.entries(layout.tables).flatMap(([name, all]) =>
      all.map((privilege) => ({ name, privilege })),
    )
    for (const name of sqlFunctionNames(migrations)) needs.push({ name, privilege: 'execute' })
    const [lacks] = await this.query<{ role: string; list: string | null }>(MISSING, [
      this.#schema,
      JSON.stringify(needs),
    ])
    if (lacks?.list) throw new Error(`role "${lacks.role}" lacks ${lacks.list}; ${GRANT}`)
    return version
  }

  /**
   * Runs one statement. Errors have the SQLSTATE as `code`, and the server's function as `routine`. Read `bigint` columns with `Number()`.
   * A statement that writes must evaluate the expression `DURABLE_COMMIT`, for example in `returning`.
   */
  async query<Row>(
    text: string,
    values: unknown[] = [],
    timeoutMs: number = this.timeoutMs,
  ): Promise<Row[]> {
    if (text !== this.#last.text) {
      const sql = text
        .replaceAll('DURABLE_COMMIT', DURABLE_COMMIT)
        .replaceAll('SCHEMA', () => this.#quotedSchema)
      this.#last = { text, sql }
    }
    const { sql } = this.#last
    for (let attempt = 1; ; attempt++) {
      try {
        return (await this.#runWithTimeout(sql, values, timeoutMs)) as Row[]
      } catch (error) {
        // A serialization failure or deadlock has rolled the statement back.
        if (attempt === ATTEMPTS_MAX || !/^40(001|P01)/.test(codeOf(error)))
          throw errorWithAdvice(error)
      }
    }
  }

  /** Calls a function that `postgresFunction` has defined. Its changes are flushed when it resolves. */
  call<Row>(
    name: string,
    values: unknown[],
    lockTimeoutMs: number = this.timeoutMs,
    columns: string = '*',
  ): Promise<Row[]> {
    // DURABLE_COMMIT goes in an argument, because released functions cannot change, and arguments are evaluated even if
    // no row is returned.
    const first = 'case when DURABLE_COMMIT is not null then $1::int end'
    const list = [first, ...values.map((_, i) => `$${i + 2}`)].join()
    const timeout = Math.min(Math.ceil(lockTimeoutMs), INT_MAX)
    return this.query(`select ${columns} from SCHEMA.${name}(${list})`, [timeout, ...values])
  }

  /** Closes the store's own pool. An application's pool stays open. */
  close(): Promise<void> {
    return (this.#closing ??= this.#ownPool?.end() ?? Promise.resolve())
  }

  async #runWithTimeout(sql: string, values: unknown[], timeoutMs: number): Promise<unknown[]> {
    let dueAt = performance.now() + timeoutMs
    let graces = GRACES_MAX
    // After a process pause, such as a breakpoint, timers fire before the waiting reply is read.
    const wasPaused = (): boolean => graces > 0 && performance.now() > dueAt + LATE_MS
    const connecting = this.#pool()
      .connect()
      .catch((error: unknown) => {
        // A process pause also triggers the pool's connection timeout, so retry once.
        if (graces > 0 && (graces < GRACES_MAX || wasPaused())) return this.#pool().connect()
        throw error
      })
    let client: PostgresClient | undefined
    let giveUp: (error: Error) => void = ignore
    const inTime = <T>(step: Promise<T>): Promise<T> =>
      new Promise((resolve, reject) => {
        giveUp = reject
        step.then(resolve, reject)
      })
    const check = (): void => {
      if (!wasPaused()) return giveUp(this.#timeoutError(timeoutMs, client !== undefined))
      graces--
      dueAt = performance.now() + GRACE_MS
      timer = setTimeout(check, GRACE_MS)
    }
    let timer = setTimeout(check, Math.min(timeoutMs, INT_MAX))
    try {
      client = await inTime(connecting)
      // A broken connection rejects its query and also emits an event, which must have a listener.
      client.on('error', ignore)
      const { rows } = await inTime(client.query(sql, values))
      client.off('error', ignore)
      client.release()
      return rows
    } catch (error) {
      if (client === undefined) void connecting.then((late) => late.release(), ignore)
      else {
        // Other errors may leave the connection busy, inside a script's transaction, or connected to a standby.
        const isReusable = values.length > 0 && /^(22|23|40|54|55P03)/.test(codeOf(error))
        if (isReusable) client.off('error', ignore)
        client.release(!isReusable)
      }
      throw error
    } finally {
      clearTimeout(timer)
      graces = 0
    }
  }

  #timeoutError(timeoutMs: number, isConnected: boolean): Error {
    return new Error(
      !isConnected && this.#options.pool !== undefined
        ? `the application's pool provided no connection within ${timeoutMs} ms; check the network, and raise the pool's max`
        : `PostgreSQL did not respond within ${timeoutMs} ms; check the network, its load and its locks. Behind a pooler, raise its pool size, or use transaction mode: in session mode a node needs up to 13 server connections`,
    )
  }

  #pool(): PostgresPool {
    if (this.#closing !== undefined) throw new Error('the store is closed; create a new one')
    const { pool, url, connectionsMax } = this.#options
    if (pool !== undefined) return pool
    if (this.#ownPool === undefined) {
      this.#ownPool = new this.#driver.Pool({
        // Monitoring agents take the name of the pool from this.
        connectionString: url,
        Client: postgresClientClass(this.#driver.Client, url as string),
        max: connectionsMax,
        application_name: this.#driver.applicationName,
        connectionTimeoutMillis: Math.min(this.timeoutMs, INT_MAX),
        keepAlive: true,
        keepAliveInitialDelayMillis: 10_000,
      })
      // An idle connection broke: the next call opens another one.
      this.#ownPool.on('error', ignore)
    }
    return this.#ownPool
  }
}

/** Returns the host, port and database, or undefined if the password cannot be safely separated from them. */
function addressOf(url: unknown): string | undefined {
  if (typeof url !== 'string') return undefined
  // The driver's short form: a socket directory and a database.
  if (/^\/[^=@:]*$/.test(url)) return url
  if (!/^([a-z][\w+.-]*:\/\/|socket:)/i.test(url)) return undefined
  const spelling = [url, url.replace('@/', '@localhost/')].find((each) => URL.canParse(each))
  if (spelling === undefined) return undefined
  const { host, pathname, hash, searchParams } = new URL(spelling)
  const isCut = [pathname, hash, ...searchParams.keys()].some((part) => part.includes('@'))
  if (isCut || /password=/i.test(host + pathname)) return undefined
  return (searchParams.get('host') ?? host) + pathname
}

/**
 * Builds an error with advice. It omits the cause, because driver errors may hold row values, or the client and its
 * password.
 */
function errorWithAdvice(error: unknown, prefix = ''): Error {
  const code = codeOf(error)
  const fact =
    code === '25006'
      ? 'the database is read-only'
      : reasonOf(error instanceof AggregateError ? error.errors[0] : error)
  const action = ACTIONS.find(([pattern]) => pattern.test(`${code}: ${fact}`))?.[1]
  return Object.assign(new Error(prefix + fact + (action === undefined ? '' : `; ${action}`)), {
    code,
    routine: (error as { readonly routine?: unknown } | undefined)?.routine,
  })
}

function codeOf(error: unknown): string {
  const { code } = (error ?? {}) as { readonly code?: unknown }
  return typeof code === 'string' ? code : ''
}

function ignore(): void {}

/** The `host` parameter overrides the address. A comma in a password or in a socket's path is no list. */
function hasSeveralHosts(url: string): boolean {
  const [, host] = /[?&]host=([^&]+)/.exec(url) ?? []
  if (host !== undefined) return /^[^/%]*,/.test(host)
  return /^[^/]*\/\/([^/?#]*@)?[^/?#@%]*,[^/?#@]*(\/[^@?]*)?(\?\w+=.*)?$/.test(url)
}

const GRANT = 'have a privileged role run the script of migrationSql({ role })'
const ACTIONS: readonly (readonly [RegExp, string])[] = [
  [
    /^(\w*SELF_SIGNED_CERT\w*|UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)\w+|CERT_SIGNATURE_FAILURE):/,
    "the server's TLS certificate is from an unknown authority, and the driver verifies it also with sslmode=require. " +
      'Get the CA file from your provider, and put sslmode=verify-full&sslrootcert=FILE in the URL; sslmode=no-verify encrypts without verifying',
  ],
  [
    /^ERR_TLS_CERT_ALTNAME_INVALID/,
    "use a host name of the server's TLS certificate in the URL, or check only its authority with uselibpqcompat=true&sslmode=verify-ca&sslrootcert=FILE",
  ],
  [
    /^CERT_(HAS_EXPIRED|NOT_YET_VALID)/,
    "renew the server's TLS certificate or the file in sslrootcert, and check this machine's clock",
  ],
  [
    /^(ENOENT|EACCES|EISDIR): .*, (open|read)\b/,
    'sslrootcert, sslcert and sslkey in the URL must name files that the node can read',
  ],
  [
    /^ERR_O?SSL_|^28000: .*certificate/,
    'check the TLS client certificate and its key: sslcert=FILE&sslkey=FILE in the URL',
  ],
  [
    /^: The server does not support SSL/,
    'turn on TLS in the server or pooler, or put sslmode=disable in the URL if the network is trusted',
  ],
  [
    /^(28000|08P01|XX000): .*(no encryption|SSL off|SSL.* required|insecure)/,
    'if the server requires TLS, put sslmode=verify-full in the URL, with sslrootcert=FILE for a private authority; otherwise allow this host and user in pg_hba.conf',
  ],
  [
    /^53300/,
    'a node opens up to 13 connections: raise max_connections or the CONNECTION LIMIT of the role or database, or use PgBouncer in transaction mode',
  ],
  [
    /^(08P01|XX000): .*(no more connections|query_wait_timeout|max.?client)/i,
    "a node opens up to 13 connections: raise the pooler's max_client_conn and pool size, and prefer transaction mode",
  ],
  [
    /^: timeout exceeded when trying to connect/,
    "every connection of the pool is busy: check the load and locks of PostgreSQL, and the pool's size",
  ],
  [/^22P05: .* in encoding /, 'move to a database with the encoding UTF8 to store this text'],
  [
    /^28|^: SASL|^08P01: .*authentication failed/,
    'check the user and password in the URL, or the file of --store-password-file (TROUPE_STORE_PASSWORD_FILE), which overrides that password and may change while nodes run; spaces in it count',
  ],
  [/^3D000/, 'create the database, or correct the URL'],
  [
    /^(ECONNREFUSED|ENOTFOUND|ENOENT|EAI_AGAIN|E\w+UNREACH)/,
    'check the host and port in the URL, and that PostgreSQL is running',
  ],
  [/^42501/, GRANT],
  [/^25006/, 'connect to the primary, or promote this standby'],
  [/^55P03/, 'look for a long transaction in pg_stat_activity'],
]

const INSPECT = `
  select current_setting('transaction_read_only') as read_only,
    exists (select from pg_tables where schemaname = $1 and tablename = $2) as is_marked`

const MISSING = `
  select current_user as role, string_agg(upper(privilege) || ' on ' || name, ', ') as list
  from json_to_recordset($2) as need (name text, privilege text), format('%I.%I', $1::text, name) as target
  where not case privilege
    when 'execute' then has_function_privilege(target::regproc::oid, privilege)
    else has_table_privilege(target, privilege) end`

/** A timer that is this late shows a process pause, and the statement gets `GRACE_MS` more. */
const LATE_MS = 100
const GRACE_MS = 1_000
const GRACES_MAX = 5
const ATTEMPTS_MAX = 10
const INT_MAX = 2 ** 31 - 1
