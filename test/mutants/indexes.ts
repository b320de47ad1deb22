import type { Mutant } from './mutant.ts'

const STORE = 'packages/persistence/src'
const ENTITY = 'packages/troupe/src/entity'
const APP = 'test/troupe/app/indexes.test'
const POSTGRES = 'test/processes/stores/postgres-indexes.long.test'
const FOLDER = 'test/processes/entities/indexes.long.test'

function mutant(
  name: string,
  file: string,
  test: string,
  search: string,
  replacement = '',
): Mutant {
  return { name: `indexes: ${name}`, file: `${file}.ts`, search, replacement, tests: [test] }
}

/** `find` never serves an index that lacks an entity, or an entry that disagrees with its state. */
export const indexMutants: readonly Mutant[] = [
  mutant(
    'a write without the index leaves it complete in memory',
    `${STORE}/memory-indexes`,
    APP,
    'this.#rounds.delete(index)',
    'continue',
  ),
  mutant(
    'a fill finishes a later round than its own',
    `${STORE}/memory-indexes`,
    'test/persistence/memory-store.test',
    'current?.round !== round',
    'current === undefined',
  ),
  mutant(
    'a write without the index leaves it complete in PostgreSQL',
    `${STORE}/postgres-index-tables`,
    POSTGRES,
    "where name > entity_type || '|' and",
    'where false and',
  ),
  mutant(
    'a round begins before earlier writes have committed',
    `${STORE}/postgres-index-tables`,
    POSTGRES,
    'lock table SCHEMA.entity_index_rounds in share row exclusive mode;',
  ),
  mutant(
    'a write with an old snapshot overlooks a round',
    `${STORE}/postgres-index-tables`,
    POSTGRES,
    "update SCHEMA.entity_index_rounds set round = default where name = '';",
  ),
  mutant(
    'a reader overlooks a commit of release 0.2.0 in LMDB',
    `${STORE}/lmdb-indexes`,
    FOLDER,
    'mark === before ||',
    'mark <= before ||',
  ),
  mutant(
    'a writer overlooks a commit of release 0.2.0 in LMDB',
    `${STORE}/lmdb-index-writer`,
    FOLDER,
    'last !== root.getWriteTxnId() - 1',
    'false',
  ),
  mutant(
    'a new version of a type keeps the entries of the old one',
    'packages/troupe/src/record/index-entries',
    APP,
    '@${indexVersion}',
  ),
  mutant(
    'an entity whose index function fails counts as filled',
    `${ENTITY}/rewrite`,
    APP,
    'if (error !== undefined) return toFailure(error)',
  ),
  mutant(
    'an entity counts as filled before its write is durable',
    `${ENTITY}/rewrite`,
    APP,
    'entity.changed()\n  return (await entity.durable()) ?? ',
    'entity.changed()\n  return ',
  ),
  mutant(
    'an owner that does not declare the index confirms its entry',
    `${ENTITY}/rewrite`,
    APP,
    'storedName(definition, name) === index',
    'name !== index',
  ),
  mutant(
    'a migrated state that disagrees with its entry is returned',
    `${ENTITY}/indexes/find-reader`,
    APP,
    'stale.push(hit.id)',
    'void hit',
  ),
  mutant(
    'a repair drops the entries',
    'packages/troupe/src/entity/repair/repair-driver',
    APP,
    '    indexes,\n',
  ),
]
