/**
 * The read-only views for reports. They read what `entity()` stores, whose layout the package `troupe`
 * describes in `record/record.ts`. All text here is part of a migration.
 *
 * No expression may fail on any bytes, because the planner is free to evaluate it before a filter. A
 * subquery with `offset 0` is evaluated once for each row of the tables to its left, after their filters, and
 * a report's own conditions stay outside it: they never see a hidden row or a row of another type.
 */

/** The replacement character U+FFFD, or `?` if the database's encoding may lack it. */
const REPLACEMENT = `case when getdatabaseencoding() in ('UTF8', 'SQL_ASCII')
        then convert_from(decode('efbfbd', 'hex'), 'UTF8') else '?' end`

/**
 * Decodes UTF-8 to text, or null if invalid. Replaces NUL, and all non-ASCII characters if the database's encoding
 * lacks any of them. Replacements operate on bytea's escape format, where `\134` is a backslash.
 */
const TEXT_OF = String.raw`create function SCHEMA.view_text(bytes bytea) returns text
    language plpgsql stable strict cost 20 as $function$
    declare
      escaped text := replace(encode(bytes, 'escape'), E'\\\\', E'\\134');
    begin
      escaped := replace(escaped, E'\\000', E'\\357\\277\\275');
      return convert_from(decode(escaped, 'escape'), 'UTF8');
    exception
      when untranslatable_character then
        return convert_from(decode(
          regexp_replace(escaped, E'\\\\3[0-7][0-7](?:\\\\2[0-7][0-7])*|\\\\2[0-7][0-7]', '?', 'g'), 'escape'), 'UTF8');
      when data_exception or program_limit_exceeded then
        return null;
    end $function$`

/**
 * Parses JSON to jsonb, or null if invalid. Escaped NULs and lone surrogates from `JSON.stringify` are replaced,
 * because jsonb cannot hold them. The exception block is a read-only subtransaction that uses no transaction id. It is
 * cheaper than validating first with `pg_input_is_valid` or regular expressions.
 */
const JSON_OF = String.raw`create function SCHEMA.view_json(bytes bytea) returns jsonb
    language plpgsql stable strict cost 20 as $function$
    begin
      return convert_from(bytes, 'UTF8')::jsonb;
    exception when data_exception or program_limit_exceeded or feature_not_supported then
      begin
        return regexp_replace(replace(SCHEMA.view_text(bytes), E'\\\\', E'\\u005c'),
          E'\\\\u(?:0000|d[89a-f][0-9a-f][0-9a-f])', ${REPLACEMENT}, 'g')::jsonb;
      exception when data_exception or program_limit_exceeded or feature_not_supported then
        return null;
      end;
    end $function$`

const firstTypeFrom = (id: string): string => `(
          select split_part(id, '|', 1) from SCHEMA.entities
          where id >= ${id} and strpos(id, '|') > 1 order by id limit 1)`

/**
 * Lists entity types by skip-scanning the primary key, so that a filter on the type becomes a key range. An index on
 * the type would slow writes, and lock the table while being built.
 */
const TYPES = `with recursive types (type) as (
          select ${firstTypeFrom("''")}
          union all
          select ${firstTypeFrom("type || '}'")} from types where type is not null
        ) select type from types`

/** Tests whether `e` is an `entity()` record whose format version is followed by `field`. */
const startsWith = (field: string): string =>
  `substr(e.state, 1, ${12 + field.length}) in ('{"troupe":1,${field}', '{"troupe":2,${field}')`

/**
 * Selects each type `t`'s records `e` that meet `condition`, decoded as `head.record`. The union's empty second part
 * adds 100 estimated rows: if the planner expects one row, joining two views is quadratic.
 */
const records = (condition: string): string => `(${TYPES}) as t
      cross join lateral (
        select id, version, state, written_at from SCHEMA.entities e
        where id >= t.type || '|' and id < t.type || '}' and ${condition}
        union all
        select * from json_to_recordset('[]')
          as nothing (id text collate "C", version int, state bytea, written_at timestamptz)
      ) as e
      cross join lateral (select SCHEMA.view_json(e.state) as record where ${startsWith('')} offset 0) as head`

const OWNERS = records(startsWith('"data":'))
const ID = `substr(e.id, strpos(e.id, '|') + 1)`

/** Joins record `e` to its rows `r` in a key range, with unprefixed keys and decoded values `v.json`. */
const rows = (prefix: string, range: string): string => `cross join lateral (
        select convert_to('d/' || (head.record #>> '{data,era}') || ${prefix}, 'UTF8') as prefix offset 0
      ) as p
      cross join lateral (
        select substr(key, length(p.prefix) + 1) as rest, bytes from SCHEMA.entity_rows
        where id_hash = sha256(convert_to(e.id, 'UTF8')) and ${range} offset 0
      ) as r
      cross join lateral (select SCHEMA.view_json(r.bytes) as json offset 0) as v`

const STATES = `create view SCHEMA.entity_states as
      select t.type, ${ID} as id, e.version, head.record -> 'state' as state, e.written_at
      from ${records('e.state is not null')}
      where coalesce(head.record ? 'state', true)`

const SLASH = `position('/' in r.rest)`
const KEY = `substr(r.rest, ${SLASH} + 1)`

/** Keys that the escape format leaves unchanged are ASCII, so they skip `view_text`. */
const COLLECTIONS = `create view SCHEMA.entity_collections as
      select t.type, ${ID} as id,
        split_part(encode(r.rest, 'escape'), '/', 1) collate "C" as name,
        case when octet_length(encode(r.rest, 'escape')) = length(r.rest) then encode(${KEY}, 'escape')
          else SCHEMA.view_text(${KEY}) end collate "C" as key,
        v.json as value
      from ${OWNERS}
      ${rows("'/c/'", "key >= p.prefix and key < set_byte(p.prefix, length(p.prefix) - 1, ascii('0'))")}`

/** Lists a record's streams. As a function with `rows 1`, it avoids the planner's estimate of 100 per array. */
const STREAMS_OF = `create function SCHEMA.view_streams(streams jsonb)
    returns table (name text, trimmed bytea, last bytea) language plpgsql stable strict cost 20 rows 1 as $function$
    begin
      if jsonb_typeof(streams) = 'array' then
        return query select s ->> 0, convert_to(lpad(s ->> 2, 16, '0'), 'UTF8'), convert_to(lpad(s ->> 3, 16, '0'), 'UTF8')
          from jsonb_array_elements(streams) as s;
      end if;
    end $function$`

/** Parses an integer of at most `digits` digits to a bigint, or null for other text. */
const whole = (text: string, digits: number): string =>
  `case when length(${text}) between 1 and ${digits} and ltrim(${text}, '0123456789') = '' then (${text})::bigint end`

const STREAMS = `create view SCHEMA.entity_streams as
      select t.type, ${ID} as id, s.name collate "C" as name,
        ${whole("encode(r.rest, 'escape')", 16)} as seq,
        case when jsonb_typeof(v.json -> 0) = 'number' and v.json -> 0 between '-1e14' and '1e15'
          then to_timestamp(0) + (v.json -> 0)::bigint * interval '1 millisecond' end as at,
        v.json -> 1 as entry
      from ${OWNERS}
      cross join lateral SCHEMA.view_streams(head.record #> '{data,streams}') as s
      ${rows("'/s/' || s.name || '/'", 'key > p.prefix || s.trimmed and key <= p.prefix || s.last')}`

const FUNCTIONS = ['view_text', 'view_json', 'view_streams'].map((name) => `SCHEMA.${name}`)

/** The privileges that an app's own role gets on the views, so that the app can run reports. */
export const VIEW_PRIVILEGES: Readonly<Record<string, readonly string[]>> = {
  entity_states: ['select'],
  entity_collections: ['select'],
  entity_streams: ['select'],
}

const OBJECTS = [
  ...['states', 'collections', 'streams'].map((name) => `view SCHEMA.entity_${name}`),
  ...FUNCTIONS.map((name) => `function ${name}`),
]

/**
 * Views read tables as their owner, but call functions as their user, so these functions, which read no table, are
 * public. Objects that an administrator creates are given to the tables' owner.
 */
const OWNERSHIP = `grant execute on function ${FUNCTIONS.join(', ')} to public;
    declare
      table_owner name := (
        select pg_get_userbyid(relowner) from pg_class where reltype = pg_typeof(null::SCHEMA.entities));
    begin
      if table_owner <> current_user then
        ${OBJECTS.map((object) => `execute $sql$alter ${object} owner to $sql$ || quote_ident(table_owner);`).join('\n        ')}
      end if;
    end`

/** The views' migration, which changes only the catalog and blocks no writes. Being joins, the views are read-only. */
export const VIEWS: string = [
  TEXT_OF,
  JSON_OF,
  STREAMS_OF,
  STATES,
  COLLECTIONS,
  STREAMS,
  OWNERSHIP,
].join(';\n    ')
