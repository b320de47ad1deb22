import { postgresFunction, type PostgresLayout } from '@troupe/storage'
import { INDEX_MIGRATION, INDEX_TABLES } from './postgres-index-tables.ts'
import { CHANGE_TAGS, hashOf } from './postgres-tags.ts'
import { VIEW_PRIVILEGES, VIEWS } from './postgres-views.ts'

/** Expiry times have their own table: an index on `entities` would lock it while it is built. */
const TABLES = `
    create table SCHEMA.entity_groups (
      name text collate "C" primary key, epoch bigint not null, generation bigint not null
    );
    create table SCHEMA.entity_rows (
      id_hash bytea not null, key bytea not null, bytes bytea not null, primary key (id_hash, key)
    );
    create table SCHEMA.entity_expiries (
      expires_at bigint not null, id text collate "C" not null, primary key (expires_at, id)
    )`

/**
 * `reindex_tags` replaces the trigger function of version 3, which is quadratic in the number of tags and may
 * belong to another role. `erase_rows` is a trigger so that it also covers an operator's `delete`.
 */
const TRIGGER_FUNCTIONS = `
    create function SCHEMA.reindex_tags() returns trigger language plpgsql
    security definer set search_path = pg_catalog, pg_temp
    set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $function$
    declare
      old_tags text[] := case when old.is_kept then old.tags else '{}' end;
      new_tags text[] := case when new.is_kept then new.tags else '{}' end;
    begin
      if old.id = new.id and old_tags = new_tags then
        return null;
      end if;
      ${CHANGE_TAGS};
      return null;
    end $function$;
    create function SCHEMA.erase_rows() returns trigger language plpgsql
    security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $function$
    begin
      if tg_op = 'TRUNCATE' then
        delete from SCHEMA.entity_rows;
        delete from SCHEMA.entity_expiries;
      else
        delete from SCHEMA.entity_rows where id_hash = ${hashOf('old.id')};
        delete from SCHEMA.entity_expiries where expires_at = old.expires_at and id = old.id;
      end if;
      return null;
    end $function$;
    revoke execute on function SCHEMA.reindex_tags, SCHEMA.erase_rows from public`

/**
 * Alters only the catalog; version 3's functions ignore both new columns. The fill factor leaves room for heap-only
 * updates, because records first inserted with their state would fill their pages.
 */
const ALTER_ENTITIES = `
    alter table SCHEMA.entities add column generation bigint, add column expires_at bigint;
    if not exists (
      select from pg_class c, unnest(c.reloptions) as setting
      where c.reltype = pg_typeof(null::SCHEMA.entities) and setting like 'fillfactor=%'
    ) then
      alter table SCHEMA.entities set (fillfactor = 85);
    end if;
    drop trigger index_tags on SCHEMA.entities;
    create trigger index_tags after insert or delete or update of id, tags, is_kept on SCHEMA.entities
      for each row execute function SCHEMA.reindex_tags();
    create trigger erase_rows after delete on SCHEMA.entities
      for each row execute function SCHEMA.erase_rows();
    create trigger clear_rows after truncate on SCHEMA.entities execute function SCHEMA.erase_rows()`

/*
 * Locking. A batch locks groups in the order of their names, then records in the order of their ids, so batches cannot
 * deadlock. Creating a record takes a shared lock on its group. Raising the group's epoch or generation takes an
 * exclusive lock, and so waits for every creation that was checked against the old values. Updating an already written
 * record locks no group.
 *
 * `locks` is 'Brief' for a first attempt, 'Skip' to report locked items instead of waiting, and 'Wait' for one such
 * item alone.
 */

/** Locks the group `g.name`, creating it if needed, and adds it to `held`; or to `busy` if it is skipped. */
const LOCK_GROUP = `loop
          if locks = 'Skip' and g.is_exclusive then
            perform from SCHEMA.entity_groups where name = g.name for no key update skip locked;
          elsif locks = 'Skip' then
            perform from SCHEMA.entity_groups where name = g.name for share skip locked;
          elsif g.is_exclusive then
            perform from SCHEMA.entity_groups where name = g.name for no key update;
          else
            perform from SCHEMA.entity_groups where name = g.name for share;
          end if;
          if found then
            held := held || g.name;
            exit;
          elsif locks = 'Skip' and exists (select from SCHEMA.entity_groups where name = g.name) then
            busy := busy || g.name;
            exit;
          end if;
          insert into SCHEMA.entity_groups values (g.name, 0, 0) on conflict do nothing;
        end loop`

/**
 * Builds SQL for 'Wait' mode that waits until the item's record is unlocked, by locking it and rolling back. It runs
 * before the group is locked, so the wait does not block the group's other entities.
 */
const awaitRecord = (items: string): string => `if locks = 'Wait' then
          begin
            perform from SCHEMA.entities where id = ${items} -> 0 ->> 'id' for update;
            raise sqlstate 'TR001';
          exception when sqlstate 'TR001' then
            null;
          end;
        end if`

const REPORT_LOCKED = `place := w.place;
            is_locked := true;
            return next;
            continue items`

const skipLocked = (needsGroup: string): string => `if locks = 'Skip' then
          perform from SCHEMA.entities where id = w.id for update skip locked;
          if (not found and exists (select from SCHEMA.entities where id = w.id))
            or (${needsGroup} and w.grp = any(busy)) then
            ${REPORT_LOCKED};
          end if;
        end if`

/**
 * Returns a row per load, with the higher of the record's and its group's epochs. The record and generation come from
 * one snapshot. A first attempt takes locks only to raise an epoch or create a record.
 */
const LOAD = postgresFunction(
  'load_records',
  'locks text, loads json',
  `place int, is_locked boolean, revision bigint, epoch bigint, generation bigint,
      state bytea, version int, state_revision bigint`,
  `declare w record; g record; e record; held text[] := '{}'; busy text[] := '{}'; begin
      for g in
        select name, epoch, creates,
          epoch > coalesce((select s.epoch from SCHEMA.entity_groups s where s.name = wanted.name), 0) as is_exclusive
        from (
          select grp as name, max(epoch) as epoch,
            bool_or(claims and (select true from SCHEMA.entities s where s.id = l.id) is null) as creates
          from json_to_recordset(loads) as l (id text, epoch bigint, grp text, claims boolean)
          where grp is not null and epoch > 0 group by grp
        ) as wanted order by name collate "C"
      loop
        continue when not (g.is_exclusive or g.creates);
        ${awaitRecord('loads')};
        ${LOCK_GROUP};
        if g.is_exclusive and g.name = any(held) then
          update SCHEMA.entity_groups set epoch = g.epoch where name = g.name and epoch < g.epoch;
        end if;
      end loop;
      <<items>> for w in
        select * from json_to_recordset(loads) as l (place int, id text, epoch bigint, grp text, claims boolean)
        order by id collate "C", place
      loop
        ${skipLocked('true')};
        loop
          select r.revision, r.epoch, r.generation as created_in, r.state, r.version, r.state_revision,
            coalesce(s.epoch, 0) as group_epoch, coalesce(s.generation, 0) as generation
          into e from (select) as one
            left join SCHEMA.entities r on r.id = w.id left join SCHEMA.entity_groups s on s.name = w.grp;
          exit when w.epoch < e.group_epoch or w.epoch <= coalesce(e.epoch, 0);
          if e.revision is not null then
            update SCHEMA.entities set epoch = w.epoch where id = w.id and epoch < w.epoch
              and revision = e.revision and generation is not distinct from e.created_in;
          elsif not w.claims then
            exit;
          elsif w.grp is null or w.grp = any(held) then
            insert into SCHEMA.entities (id, revision, epoch, is_kept, tags, generation)
              values (w.id, 0, w.epoch, false, '{}', nullif(e.generation, 0)) on conflict do nothing;
          else
            -- The record was removed after the groups were locked.
            ${REPORT_LOCKED};
          end if;
          exit when found;
        end loop;
        place := w.place;
        is_locked := false;
        revision := coalesce(e.revision, 0);
        epoch := greatest(e.epoch, e.group_epoch);
        generation := e.generation;
        state := e.state;
        version := e.version;
        state_revision := e.state_revision;
        return next;
      end loop;
      end`,
)

/** Builds SQL that slices `data`, with start `array[i]` and length `array[i + 1]`. */
const slice = (array: string, i: string): string =>
  `substr(data, ${array}[${i}], ${array}[${i} + 1])`

/** Applies range deletes, key deletes, then puts. `netChanges` has made the ranges disjoint and the keys distinct. */
const CHANGE_ROWS = `owner := ${hashOf('w.id')};
          for i in 1 .. cardinality(w.ranges) by 4 loop
            delete from SCHEMA.entity_rows
            where id_hash = owner and key >= ${slice('w.ranges', 'i')} and key < ${slice('w.ranges', 'i + 2')};
          end loop;
          if w.drops <> '{}' then
            delete from SCHEMA.entity_rows where id_hash = owner and key = any(array(
              select ${slice('w.drops', 'i')} from generate_series(1, cardinality(w.drops), 2) as i));
          end if;
          if w.puts <> '{}' then
            insert into SCHEMA.entity_rows
            select owner, ${slice('w.puts', 'i')}, ${slice('w.puts', 'i + 2')}
            from generate_series(1, cardinality(w.puts), 4) as i
            on conflict (id_hash, key) do update set bytes = excluded.bytes;
          end if`

/**
 * Returns the writes that were not stored. Values are ranges of `data`: a state is [start, length, version], and events
 * are a sequence of such triples. `groups` lists the groups in which a record may be created or removed. The first
 * update is the usual case, and fires no trigger. It needs no group, so an update's first attempt omits the group's
 * name; if the record is absent, the write is reported as locked and sent again.
 */
const WRITE = postgresFunction(
  'write_records',
  'locks text, writes json, groups json, data bytea',
  'place int, is_locked boolean, revision bigint, epoch bigint, generation bigint',
  `declare w record; g record; e record; is_absent boolean; owner bytea;
        held text[] := '{}'; busy text[] := '{}'; begin
      if groups is not null then
        ${awaitRecord('writes')};
        for g in
          select * from json_to_recordset(groups) as l (name text, is_exclusive boolean) order by name collate "C"
        loop
          ${LOCK_GROUP};
        end loop;
      end if;
      <<items>> for w in
        select n::int - 1 as place, id, epoch, base, due, expires, forget, events, grp, gen, removes, ranges, drops, puts,
          coalesce(tags, '{}') as tags, deletes is null as is_kept,
          base + greatest(cardinality(events) / 3, 1) as revision,
          substr(data, state[1], state[2]) as state, state[3] as version
        from rows from (json_to_recordset(writes) as (id text, epoch bigint, base bigint, due bigint,
            expires bigint, forget bigint, tags text[], deletes boolean, state int[], events int[],
            grp text, gen bigint, removes boolean, ranges int[], drops int[], puts int[]))
          with ordinality as c (id, epoch, base, due, expires, forget, tags, deletes, state, events,
            grp, gen, removes, ranges, drops, puts, n)
        order by id collate "C", n
      loop
        ${skipLocked('(w.base = 0 or w.removes)')};
        if w.base > 0 then
          update SCHEMA.entities set revision = w.revision, epoch = w.epoch, due_at = w.due, written_at = now(),
            state = coalesce(w.state, state), version = coalesce(w.version, version),
            state_revision = case when w.state is null then state_revision else w.revision end
          where id = w.id and revision = w.base and epoch <= w.epoch and tags = w.tags and is_kept and w.is_kept
            and expires_at is not distinct from w.expires and (w.gen < generation) is not true;
        end if;
        if w.base <= 0 or not found then
          loop
            select revision, epoch, coalesce(generation, 0) as generation, expires_at
              into e from SCHEMA.entities where id = w.id for update;
            is_absent := not found;
            if is_absent then
              if w.grp is not null then
                select 0::bigint as revision, epoch, generation, null::bigint as expires_at
                  into e from SCHEMA.entity_groups where name = w.grp;
              elsif w.gen is not null then
                ${REPORT_LOCKED};
              end if;
              e.revision := 0;
              e.epoch := coalesce(e.epoch, 0);
            end if;
            if w.epoch < e.epoch or w.base <> e.revision or w.gen < e.generation
              or (is_absent and w.gen > e.generation) then
              return query select w.place, false, e.revision, e.epoch,
                case when is_absent and w.base = 0 then e.generation end;
              continue items;
            elsif w.removes then
              delete from SCHEMA.events where id = w.id;
              delete from SCHEMA.entities where id = w.id;
              update SCHEMA.entity_groups set generation = generation + 1, epoch = greatest(epoch, w.epoch)
                where name = w.grp;
              continue items;
            elsif is_absent then
              insert into SCHEMA.entities (id, revision, epoch, is_kept, tags, state, version, state_revision,
                written_at, due_at, expires_at, generation)
              values (w.id, w.revision, w.epoch, w.is_kept, w.tags, w.state, w.version, w.revision,
                now(), w.due, w.expires, nullif(w.gen, 0))
              on conflict do nothing;
            else
              update SCHEMA.entities set revision = w.revision, epoch = w.epoch, due_at = w.due,
                expires_at = w.expires, written_at = now(), is_kept = w.is_kept,
                tags = case when tags = w.tags then tags else w.tags end,
                state = case when w.is_kept then coalesce(w.state, state) end,
                version = case when w.is_kept then coalesce(w.version, version) end,
                state_revision = case when w.is_kept and w.state is null then state_revision else w.revision end
              where id = w.id;
            end if;
            exit when found;
          end loop;
          if e.expires_at is distinct from w.expires then
            delete from SCHEMA.entity_expiries where expires_at = e.expires_at and id = w.id;
            insert into SCHEMA.entity_expiries select w.expires, w.id where w.expires is not null
              on conflict do nothing;
          end if;
        end if;
        continue when w.events is null and w.forget is null and w.puts is null;
        if w.events is not null then
          insert into SCHEMA.events (id, revision, version, bytes)
          select w.id, w.base + i / 3, w.events[i], substr(data, w.events[i - 2], w.events[i - 1])
          from generate_series(3, cardinality(w.events), 3) as i;
        end if;
        if w.forget > 0 then
          delete from SCHEMA.events where id = w.id and revision <= w.forget;
        end if;
        if w.puts is not null then
          ${CHANGE_ROWS};
        end if;
      end loop;
      end`,
)

/** Keys are hexadecimal. The scalar subquery forces one index lookup for each key. */
const GET = postgresFunction(
  'read_rows',
  'gets json',
  'place int, key_index int, bytes bytea',
  `return query select g.place, k.n::int - 1,
          (select r.bytes from SCHEMA.entity_rows r where r.id_hash = ${hashOf('g.id')} and r.key = decode(k.hex, 'hex'))
        from json_to_recordset(gets) as g (place int, id text, keys text[]),
          unnest(g.keys) with ordinality as k (hex, n)`,
)

const scanRows = (order: string): string => `for key, bytes in
          select key, bytes from SCHEMA.entity_rows
          where id_hash = ${hashOf('entity')} and key >= from_key and key < to_key order by key ${order} limit page
        loop
          return next;
          bytes_max := bytes_max - length(bytes);
          exit when bytes_max <= 0;
        end loop`

const RANGE = postgresFunction(
  'read_row_range',
  'entity text, from_key bytea, to_key bytea, page bigint, bytes_max bigint, is_reverse boolean',
  'key bytea, bytes bytea',
  `if is_reverse then
        ${scanRows('desc')};
      else
        ${scanRows('asc')};
      end if`,
)

/** The upper bound is applied after `limit`, so the index scan has one start and a bounded length. */
const EXPIRING = postgresFunction(
  'read_expiring',
  'until_ms bigint, after_ms bigint, after_id text, page bigint',
  'id text, due_at bigint',
  `return query select id, expires_at from (
          select id, expires_at from SCHEMA.entity_expiries
          where (expires_at, id) > (after_ms, after_id) order by expires_at, id limit page
        ) as earliest where expires_at <= until_ms order by expires_at, id`,
)

/**
 * The additions after schema version 3: rows, expiry times, group fences, views and indexes. They have a separate
 * version table, because release 0.2.0 does not start if `migrations` lists a version above 3.
 */
export const ROWS_LAYOUT: PostgresLayout = {
  versionTable: 'row_migrations',
  tables: {
    entities: ['delete'],
    entity_groups: ['select', 'insert', 'update'],
    entity_rows: ['select', 'insert', 'update', 'delete'],
    entity_expiries: ['select', 'insert', 'delete'],
    ...VIEW_PRIVILEGES,
    ...INDEX_TABLES,
  },
  migrations: [
    [TABLES, TRIGGER_FUNCTIONS, LOAD, WRITE, GET, RANGE, EXPIRING, ALTER_ENTITIES].join(';\n    '),
    VIEWS,
    INDEX_MIGRATION,
  ],
}
