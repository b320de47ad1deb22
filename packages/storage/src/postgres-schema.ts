/** The database objects of one store. In SQL text, `SCHEMA` stands for the quoted schema name. */
export interface PostgresLayout {
  /** The table that lists the applied migrations. */
  readonly versionTable: string
  /** PL/pgSQL statements; the first leads to version 1. A released migration never changes. */
  readonly migrations: readonly string[]
  /**
   * Optional, repeatable statements that improve performance, drop `index` and create `newestFunction`. They are
   * attempted until both are done, if privileges and locks allow.
   */
  readonly tuning?: Tuning
  /** The privileges that the store needs on each table. The oldest table comes first. */
  readonly tables: Readonly<Record<string, readonly string[]>>
}

interface Tuning {
  readonly index: string
  readonly newestFunction: string
  readonly statements: string
}

/** The error class of the package that uses the database. */
export type SettingError = new (code: 'INVALID_SETTING', message: string) => Error

/** Quotes a schema or role name, so that it is also safe inside dollar-quoted bodies. */
export function quotedName(setting: string, name: string, Invalid: SettingError): string {
  if (
    typeof name !== 'string' ||
    !/^(?!pg_)[^\0\p{Cs}]+$/u.test(name) ||
    Buffer.byteLength(name) > 63
  ) {
    throw new Invalid(
      'INVALID_SETTING',
      `${setting} must be 1 to 63 bytes without NUL and must not start with pg_, got ${JSON.stringify(name)}`,
    )
  }
  const safe = escapeName(name, '\\')
  return safe === name ? `"${name}"` : `U&"${safe}"`
}

/**
 * Builds an idempotent script that migrates `schema` to the latest version, and grants `role` the store's privileges.
 * It is sent as one message, so it never holds a lock while waiting for the client, and a lost node blocks no other.
 */
export function postgresMigrationSql(
  { versionTable, migrations, tables, tuning }: PostgresLayout,
  { schema = 'troupe', role }: { readonly schema?: string; readonly role?: string },
  Invalid: SettingError,
): string {
  const name = quotedName('schema', schema, Invalid)
  const text = textOf(schema)
  const needs = Object.entries({ ...tables, [versionTable]: ['select'] })
  const steps = migrations.map(
    (migration, i) => `
  if applied < ${i + 1} then
    ${migration.replaceAll('SCHEMA', () => name)};
    insert into ${name}.${versionTable} (version) values (${i + 1});
  end if;`,
  )
  let grants = ''
  if (role !== undefined) {
    const to = `to ${quotedName('role', role, Invalid)};\n`
    grants = `grant usage on schema ${name} ${to}`
    for (const [table, privileges] of needs) {
      grants += `grant ${privileges.join(', ')} on ${name}.${table} ${to}`
    }
    for (const each of sqlFunctionNames(migrations))
      grants += `grant execute on function ${name}.${each} ${to}`
  }
  return `begin isolation level read committed;
set local statement_timeout = ${MIGRATION_TIMEOUT_MS};
do $migration$
declare
  applied int;
  added record;
begin
  perform ${DURABLE_COMMIT};
  set local lock_timeout = '30s';
  perform pg_advisory_xact_lock(hashtext('troupe ' || ${text}));
  -- Running nodes queue behind a migration that waits for a table.
  set local lock_timeout = '5s';
  if not exists (select from pg_namespace where nspname = ${text}) then
    create schema ${name};
  end if;
  create table if not exists ${name}.${versionTable} (version int primary key);
  select coalesce(max(version), 0) into applied from ${name}.${versionTable};
  if applied > ${migrations.length} then
    raise 'the schema has version %, newer than version ${migrations.length} of this release; run a newer release', applied;
  end if;${steps.join('')}
  -- Tables that an administrator adds belong to the owner of the existing ones.
  for added in
    select t.tablename, oldest.tableowner from pg_tables t join pg_tables oldest using (schemaname)
    where schemaname = ${text} and oldest.tablename = '${needs[0]?.[0]}' and t.tableowner <> oldest.tableowner
      and t.tablename in (${needs.map(([table]) => `'${table}'`).join(', ')})
  loop
    execute format('alter table %I.%I owner to %I', ${text}, added.tablename, added.tableowner);
  end loop;${tuning === undefined ? '' : tuningSql(tuning, schema, name)}
end
$migration$;
${grants}commit;
`
}

/** Builds the PL/pgSQL block for `tuning`. Its lock timeout is short, because running nodes queue behind it. */
export function tuningSql(tuning: Tuning, schema: string, quoted: string): string {
  return `
  begin
    if ${needsTuningSql(tuning, schema)} then
      set local lock_timeout = '200ms';
      perform pg_advisory_xact_lock(hashtext('troupe ' || ${textOf(schema)}));${tuning.statements.replaceAll('SCHEMA', () => quoted)};
      set local lock_timeout = '5s';
    end if;
  exception when insufficient_privilege or lock_not_available or deadlock_detected or undefined_object then
    raise notice 'skipped an optional step that makes writes cheaper: %', sqlerrm;
  end;`
}

/** Builds a condition that is true until `tuning` has been applied. */
export function needsTuningSql({ index, newestFunction }: Tuning, schema: string): string {
  const text = textOf(schema)
  return `exists (select from pg_indexes where schemaname = ${text} and indexname = '${index}')
      or to_regproc(format('%I.${newestFunction}', ${text})) is null`
}

/**
 * Defines a function for `PostgresDatabase.call`. Part of released migrations, so its output never changes.
 *
 * A function keeps its plans and settings in the server without session state, which a pooler would lose or
 * hand to another client. The settings keep its queries on their indexes when statistics are stale.
 */
export function postgresFunction(
  name: string,
  parameters: string,
  columns: string,
  body: string,
): string {
  return `create function SCHEMA.${name}(lock_timeout_ms int, ${parameters})
    returns table (${columns}) language plpgsql
    set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan
    as $function$ #variable_conflict use_column
    begin
      if current_setting('transaction_read_only') = 'on' then
        raise read_only_sql_transaction;
      end if;
      perform set_config('lock_timeout', lock_timeout_ms::text, true);
      ${body};
    end $function$`
}

/** Lists the functions that `postgresFunction` defines in `migrations`. */
export function sqlFunctionNames(migrations: readonly string[]): readonly string[] {
  return migrations.join().match(/\w+(?=\(lock_timeout_ms int)/g) ?? []
}

/** Returns a string literal that is also safe inside dollar-quoted bodies. */
function textOf(name: string): string {
  return `E'${escapeName(name, '\\u')}'`
}

function escapeName(name: string, prefix: string): string {
  return name.replaceAll(
    /["'$\\\p{Cc}]/gu,
    (char) => prefix + char.charCodeAt(0).toString(16).padStart(4, '0'),
  )
}

/**
 * An expression that makes the current transaction wait for its flush. It replaces only `off`: every other
 * value flushes, and says which standbys to wait for. The setting ends with the transaction, so it needs no
 * session and reaches no other client of a pooler.
 */
export const DURABLE_COMMIT =
  "set_config('synchronous_commit', coalesce(nullif(current_setting('synchronous_commit'), 'off'), 'on'), true)"

export const MIGRATION_TIMEOUT_MS = 1_800_000
