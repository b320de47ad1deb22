import { postgresFunction, type PostgresLayout } from '@troupe/storage'

/** Returns a row on success, or none if a later load or write has superseded this write. */
const WRITE = postgresFunction(
  'write_replica',
  'writer text, its_opening bigint, write_number bigint, removed bigint[], ids bigint[], records bytea[]',
  'is_written boolean',
  `update SCHEMA.replicas set last_write = write_number
        where node = writer and opening = its_opening and last_write < write_number;
      if not found then
        return;
      end if;
      delete from SCHEMA.replica_records where node = writer and id = any(removed);
      insert into SCHEMA.replica_records (node, id, bytes)
        select writer, r.id, r.bytes from unnest(ids, records) as r (id, bytes)
        on conflict (node, id) do update set bytes = excluded.bytes;
      return query select true`,
)

/** The tables of the PostgreSQL store. An app checks all of its tables before it migrates any. */
export const LAYOUT: PostgresLayout = {
  versionTable: 'replica_migrations',
  tables: {
    replicas: ['select', 'insert', 'update'],
    replica_records: ['select', 'insert', 'update', 'delete'],
  },
  migrations: [
    // Version 1 was released without a version table.
    `create table if not exists SCHEMA.replicas (node text primary key, opening bigint not null);
    create table if not exists SCHEMA.replica_records (
      node text not null,
      id bigint not null,
      bytes bytea not null,
      primary key (node, id)
    )`,
    `alter table SCHEMA.replicas add column last_write bigint not null default 0;
    ${WRITE}`,
  ],
}
