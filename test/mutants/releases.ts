import type { Mutant } from './mutant.ts'

const SIMULATION = {
  tests: ['test/simulation/app-deploys.test'],
  simulation: 'deploys and rollbacks lose no confirmed change, and find() results match the',
}
const APP = { tests: ['test/troupe/app/releases.test'] }
const BACKFILL = { tests: ['packages/troupe/src/cli/backfill-run.test'] }

const TABLE = [
  ['a loaded state gets no defaults', 'shape/upgrade-state', 'defaults.fill(named)', 'named', APP],
  [
    'a deleted field is filled again',
    'shape/upgrade-state',
    'isNew(fill) && !isAbsent(stored, fill)',
    'isNew(fill)',
    { tests: ['test/troupe/app/added-fields.test'] },
  ],
  [
    'a default replaces a stored value',
    'api/defaults',
    'if (Object.hasOwn(value, name)) continue',
    '',
    SIMULATION,
  ],
  [
    'a row gets no defaults',
    'entity/data/row-watch',
    'const value = reader.decode(text)',
    'const value: unknown = JSON.parse(text)',
    SIMULATION,
  ],
  [
    'indexVersion is ignored',
    'api/entity',
    'options.indexVersion ?? this.version',
    'this.version',
    SIMULATION,
  ],
  [
    'a newer state fails the page of find',
    'entity/indexes/find-reader',
    'hit.version > definition.version',
    'false',
    SIMULATION,
  ],
  ['find fills no defaults', 'entity/indexes/find-reader', 'definition.defaults.fill(', '(', APP],
  [
    'assigning a migrated state stores nothing',
    'entity/transaction',
    '(this.#isAssigned && record.isUpgraded) ||',
    '',
    APP,
  ],
  ['tasks get no drain time', 'node/running-node', "reason === 'SIGTERM'", 'false', APP],
  [
    'dependencies are disposed under an aborted task',
    'node/dependencies',
    'await node.taskRuns.whenAbortedHaveReturned()',
    '',
    APP,
  ],
  [
    'a backfill resumes after an unfinished entity',
    'cli/backfill-run',
    'this.#window[0]?.isDone',
    'this.#window[0]',
    BACKFILL,
  ],
] as const

/** Each removes one rule for changing a running app. */
export const releaseMutants: readonly Mutant[] = TABLE.map(
  ([name, file, search, replacement, killer]) => ({
    name: `releases: ${name}`,
    file: `packages/troupe/src/${file}.ts`,
    search,
    replacement,
    ...killer,
  }),
)
