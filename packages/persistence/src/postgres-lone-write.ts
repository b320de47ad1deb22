/** A cheaper statement for a batch that only replaces one record's state, which is typical of sequential callers. */
import { packedTags } from './postgres-batches.ts'
import type { Write } from './store.ts'

/**
 * Tries the fast-path update of `write_records`, and otherwise calls that function. A function keeps its plan even
 * behind a pooler, whereas planning a plain `update` would cancel the saving.
 */
export const LONE_WRITE_FUNCTION = `create or replace function SCHEMA.write_state(wait_ms int, entity text, writer bigint,
      base bigint, due bigint, expires bigint, gen bigint, new_tags text[], data bytea, new_version int)
    returns text language plpgsql
    set enable_seqscan = off set plan_cache_mode = force_generic_plan as $function$
    declare
      setting text := set_config('lock_timeout', wait_ms::text, true);
    begin
      update SCHEMA.entities set revision = base + 1, epoch = writer, due_at = due, written_at = now(),
        state = data, version = new_version, state_revision = base + 1
      where id = entity and revision = base and epoch <= writer and tags = new_tags and is_kept
        and expires_at is not distinct from expires and (gen < generation) is not true;
      if found then
        return '[]';
      end if;
      return (select coalesce(json_agg(reply), '[]') from SCHEMA.write_records(wait_ms, 'Brief',
        json_build_array(json_build_object('id', entity, 'epoch', writer, 'base', base, 'due', due, 'expires', expires,
          'gen', gen, 'tags', new_tags, 'state', array[1, length(data), new_version])), null, data) as reply);
    end $function$`

/** Checks for `write_state`, which is optional because only the tables' owner can create it. */
export const HAS_LONE_WRITE = `select from pg_proc where oid = to_regproc(format('%I.write_state', $1::text))
  and has_function_privilege(oid, 'execute')`

export const LONE_WRITE =
  'select SCHEMA.write_state($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) as replies where DURABLE_COMMIT is not null'

/** Returns the parameters of `LONE_WRITE`, or undefined if the write needs `write_records`. */
export function loneWriteValues(write: Write, waitMs: number): unknown[] | undefined {
  const { id, epoch, after, dueAt, expiresAt, fence, state } = write
  const hasMore =
    write.events.length > 0 ||
    write.forgetUpTo > 0 ||
    (write.rows?.length ?? 0) > 0 ||
    write.removes
  // The driver would replace a lone surrogate, and so write another id.
  if (!state || after <= 0 || hasMore || /\p{Cs}/u.test(id)) return undefined
  return [
    waitMs,
    id,
    epoch,
    after,
    dueAt,
    expiresAt,
    fence?.generation,
    packedTags(write),
    state.bytes,
    state.version,
  ]
}
