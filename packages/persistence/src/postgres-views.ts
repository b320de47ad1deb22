/**
 * The read-only views for reports. They read what `entity()` stores, whose layout the package `troupe`
 * describes in `record/record.ts`. All text here is part of a migration.
 *
 * No expression may fail on any bytes, because the planner is free to evaluate it before a filter. A
 * subquery with `offset 0` is evaluated once for each row of the tables to its left, after their filters, and
 * a report's own conditions stay outside it: they never see a hidden row or a row of another type.
 */

/** U+FFFD, or `?` in a database that may not have it. */
const REPLACEMENT = `case when getdatabaseencoding() in ('UTF8', 'SQL_ASCII')
        then convert_from(decode('efbfbd', 'hex'), 'UTF8') else '?' end`

/**
 * UTF-8 as text, or null if it is invalid. Replaces NUL, and all characters beyond ASCII if the database's
 * encoding lacks one. The repairs work on the escape format, in which `\134` is a backslash.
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
 * JSON as jsonb, or null if it is invalid. jsonb cannot hold NUL and lone surrogates, which `JSON.stringify`
 * writes as escapes, so these are replaced. The exception block is a subtransaction that writes nothing and
 * takes no id. It costs less than validating first, with `pg_input_is_valid` or with regular expressions.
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
 * Types are found by skipping through the primary key, so that a condition on the type becomes a range of it.
 * An index on the type would slow writes, and lock the table while it is built.
 */
const TYPES = `with recursive types (type) as (
          select ${firstTypeFrom("''")}
          union all
          select ${firstTypeFrom("type || '}'")} from types where type is not null
        ) select type from types`

/** Whether `e` is a record of `entity()` that continues with `field` after its format. */
const startsWith = (field: string): string =>
  `substr(e.state, 1, ${12 + field.length}) in ('{"troupe":1,${field}', '{"troupe":2,${field}')`

/**
 * The records `e` of each type `t` that meet `condition`, decoded as `head.record`. The second part of the
 * union is empty, but counts as 100 rows: if the planner expects one row, a join of two views is quadratic.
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

/** The rows `r` of `e` in a range of keys, without the prefix of their keys, and with their value `v.json`. */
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

/** A key that the escape format leaves unchanged is ASCII. */
const COLLECTIONS = `create view SCHEMA.entity_collections as
      select t.type, ${ID} as id,
        split_part(encode(r.rest, 'escape'), '/', 1) collate "C" as name,
        case when octet_length(encode(r.rest, 'escape')) = length(r.rest) then encode(${KEY}, 'escape')
          else SCHEMA.view_text(${KEY}) end collate "C" as key,
        v.json as value
      from ${OWNERS}
      ${rows("'/c/'", "key >= p.prefix and key < set_byte(p.prefix, length(p.prefix) - 1, ascii('0'))")}`

/** The streams of a record. A function, because the planner expects 100 elements in an array. */
const STREAMS_OF = `create function SCHEMA.view_streams(streams jsonb)
    returns table (name text, trimmed bytea, last bytea) language plpgsql stable strict cost 20 rows 1 as $function$
    begin
      if jsonb_typeof(streams) = 'array' then
        return query select s ->> 0, convert_to(lpad(s ->> 2, 16, '0'), 'UTF8'), convert_to(lpad(s ->> 3, 16, '0'), 'UTF8')
          from jsonb_array_elements(streams) as s;
      end if;
    end $function$`

/** The text of a whole number with at most this many digits, as a bigint; null for any other text. */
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
 * A view reads tables as its owner, but calls functions as its user; these read no table. What an
 * administrator adds belongs to the owner of the tables.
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

/** Changes only the catalog, and takes no lock that blocks a write. A view of a join cannot be written to. */
export const VIEWS: string = [
  TEXT_OF,
  JSON_OF,
  STREAMS_OF,
  STATES,
  COLLECTIONS,
  STREAMS,
  OWNERSHIP,
].join(';\n    ')
