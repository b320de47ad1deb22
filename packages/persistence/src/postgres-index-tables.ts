/**
 * Appends index entries to an entity's `tags`, after `ENTRIES_MARK`, as `NAME` or `NAME KEY`. The `index_tags` trigger
 * then maintains the index tables whenever that column changes. This includes writes by release 0.2.0, which knows no
 * indexes and so drops the entries.
 */
import { postgresFunction } from '@troupe/storage'
import { ENTRIES_MARK, type IndexEntry } from './indexes.ts'
import { CHANGE_TAGS } from './postgres-tags.ts'

export function packTags(
  tags: readonly string[],
  indexes: readonly IndexEntry[] | undefined,
): readonly string[] {
  if (indexes === undefined || indexes.length === 0) return tags
  const entries = indexes.map(({ index, key }) => (key === undefined ? index : `${index} ${key}`))
  return [...tags, ENTRIES_MARK, ...entries]
}

export function unpackTags(packed: readonly string[]): {
  readonly tags: readonly string[]
  readonly indexes?: readonly IndexEntry[]
} {
  const mark = packed.indexOf(ENTRIES_MARK)
  if (mark < 0) return { tags: packed }
  const indexes = packed.slice(mark + 1).map((entry) => {
    const [index = '', key] = entry.split(' ')
    return key === undefined ? { index } : { index, key }
  })
  return { tags: packed.slice(0, mark), indexes }
}

const MARK = `E'\\x01indexes'`

/**
 * The index tables. `begin_index` updates the sentinel row named '' when it starts a backfill round, to conflict with
 * concurrent writes.
 */
const TABLES = `
    create table SCHEMA.entity_index_entries (
      name text collate "C" not null, place bytea not null, id text collate "C" not null, primary key (name, place)
    );
    create table SCHEMA.entity_index_rounds (
      name text collate "C" primary key, round uuid not null default gen_random_uuid(),
      is_complete boolean not null default false, problem text
    );
    insert into SCHEMA.entity_index_rounds (name) values ('')`

const lists = (entries: string, name: string): string =>
  `exists (select from unnest(${entries}) as listed where split_part(listed, ' ', 1) = ${name})`

const placeOf = (id: string): string =>
  `decode(split_part(entry, ' ', 2), 'hex') || convert_to(${id}, 'UTF8')`

/**
 * The triggers that maintain tags and index entries. Their delete from `entity_index_rounds` locks that table until the
 * commit, even without a match, so `begin_index` waits. Above READ COMMITTED, the delete could miss a new backfill
 * round; locking the sentinel row '' then fails the write.
 */
const TRIGGER_FUNCTIONS = `
    create or replace function SCHEMA.reindex_tags() returns trigger language plpgsql
    security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $function$
    declare
      old_tags text[] := case when old.is_kept then old.tags else '{}' end;
      new_tags text[] := case when new.is_kept then new.tags else '{}' end;
      old_entries text[] := '{}';
      new_entries text[] := '{}';
      entity_type text := split_part(new.id, '|', 1);
      mark int;
      entry text;
    begin
      if old.id = new.id and old_tags = new_tags then
        return null;
      end if;
      mark := array_position(old_tags, ${MARK});
      if mark is not null then
        old_entries := old_tags[mark + 1:];
        old_tags := old_tags[:mark - 1];
      end if;
      mark := array_position(new_tags, ${MARK});
      if mark is not null then
        new_entries := new_tags[mark + 1:];
        new_tags := new_tags[:mark - 1];
      end if;
      if (old.id = new.id and old_tags = new_tags) is not true then
      ${CHANGE_TAGS};
      end if;
      foreach entry in array old_entries loop
        continue when strpos(entry, ' ') = 0 or (old.id = new.id and entry = any(new_entries));
        delete from SCHEMA.entity_index_entries
          where name = split_part(entry, ' ', 1) and place = ${placeOf('old.id')};
      end loop;
      foreach entry in array new_entries loop
        continue when strpos(entry, ' ') = 0 or (old.id = new.id and entry = any(old_entries));
        insert into SCHEMA.entity_index_entries values (split_part(entry, ' ', 1), ${placeOf('new.id')}, new.id)
          on conflict do nothing;
      end loop;
      if entity_type = any(new_tags) then
        delete from SCHEMA.entity_index_rounds
        where name > entity_type || '|' and name < entity_type || '}' and not ${lists('new_entries', 'name')}
          and ((old.id = new.id and entity_type = any(old_tags)) is not true or ${lists('old_entries', 'name')});
        if current_setting('transaction_isolation') <> 'read committed' then
          perform from SCHEMA.entity_index_rounds where name = '' for share;
        end if;
      end if;
      return null;
    end $function$;
    create function SCHEMA.clear_index_entries() returns trigger language plpgsql
    security definer set search_path = pg_catalog, pg_temp as $function$
    begin
      delete from SCHEMA.entity_index_entries;
      return null;
    end $function$;
    revoke execute on function SCHEMA.clear_index_entries from public;
    create trigger clear_index_entries after truncate on SCHEMA.entities
      execute function SCHEMA.clear_index_entries()`

const BEGIN = postgresFunction(
  'begin_index',
  'index_name text',
  'is_new boolean',
  `if not exists (select from SCHEMA.entity_index_rounds where name = index_name) then
        lock table SCHEMA.entity_index_rounds in share row exclusive mode;
        update SCHEMA.entity_index_rounds set round = default where name = '';
        insert into SCHEMA.entity_index_rounds (name) values (index_name) on conflict do nothing;
      end if`,
)

const FINISH = postgresFunction(
  'finish_index',
  'index_name text, expected text, found_problem text',
  'is_done boolean',
  `update SCHEMA.entity_index_rounds set is_complete = found_problem is null, problem = found_problem
        where name = index_name and round::text = expected and not is_complete`,
)

/** The upper bound is applied after `limit`, so the index scan has one start and a bounded length. */
const MISSING = postgresFunction(
  'read_index_gaps',
  'index_name text, entity_type text, after_id text, page bigint',
  'ids text[], last_id text, examined bigint',
  `return query select
          array_agg(id order by id) filter (where is_kept and entity_type = any(tags)
            and not ${lists(`tags[array_position(tags, ${MARK}) + 1:]`, 'index_name')}),
          max(id), count(*)
        from (
          select id, is_kept, tags from SCHEMA.entities
          where id >= greatest(after_id collate "C", entity_type || '|') and id <> after_id order by id limit page
        ) as following where id < entity_type || '}'`,
)

/**
 * Reads an index page in one statement, and so one snapshot. An incomplete index yields no row. The page is packed into
 * one value, which is cheaper than rows: per hit, the version, the lengths of `place`, `id` and `state`, then `place`
 * and `state`.
 */
const findEntries = (order: string): string => `return query
          select (
            select encode(string_agg(
              int4send(version) || int4send(length(place)) || int4send(length(convert_to(id, 'UTF8')))
                || int4send(length(state)) || place || state, ''), 'base64')
            from (
              select i.id, i.place, e.state, e.version,
                sum(length(e.state)) over (order by i.place ${order} rows unbounded preceding) as bytes
              from (
                select id, place from SCHEMA.entity_index_entries
                where name = index_name and place >= from_place and place < to_place
                order by place ${order} limit page
              ) as i, lateral (select state, version from SCHEMA.entities where id = i.id offset 0) as e
            ) as hit where bytes - length(state) < bytes_max)
          from SCHEMA.entity_index_rounds where name = index_name and is_complete`

const FIND = postgresFunction(
  'read_index',
  'index_name text, from_place bytea, to_place bytea, page bigint, bytes_max bigint, is_reverse boolean',
  'hits text',
  `if is_reverse then
        ${findEntries('desc')};
      else
        ${findEntries('asc')};
      end if`,
)

export const INDEX_TABLES: Readonly<Record<string, readonly string[]>> = {
  entity_index_entries: ['select'],
  entity_index_rounds: ['select', 'insert', 'update'],
}

export const INDEX_MIGRATION: string = [
  TABLES,
  TRIGGER_FUNCTIONS,
  BEGIN,
  FINISH,
  MISSING,
  FIND,
].join(';\n    ')
