import type { Mutant } from './mutant.ts'

function mutant(name: string, file: string, search: string, replacement: string): Mutant {
  return {
    name: `repair: ${name}`,
    file: `packages/troupe/src/${file}.ts`,
    search,
    replacement,
    tests: ['test/troupe/app/repair.test'],
  }
}

/** A repair changes what it names, and nothing else. */
export const repairMutants: readonly Mutant[] = [
  mutant(
    'a late purge erases a later entity',
    'entity/repair/repair-driver',
    ' && stored.generation === repair.generation',
    '',
  ),
  mutant(
    'a drop erases the tags',
    'entity/repair/repair-driver',
    'tags.filter((tag) => tag !== DUE_TAG)',
    'tags.slice(0, 0)',
  ),
  mutant(
    'a drop stores an old state under the new version',
    'entity/repair/repair-driver',
    'encodeRecord(record, state.version)',
    'encodeRecord(record, owner.definition.version)',
  ),
  mutant(
    'a hanging method keeps its turn',
    'entity/repair/repair-driver',
    'entity.running?.interrupt(reason)',
    '',
  ),
  mutant(
    'a drop takes the later sends of its row along',
    'record/work/edit-work',
    'sends.filter((each) => each !== found)',
    'sends.slice(0, sends.indexOf(found))',
  ),
  mutant(
    'a retried call recreates a purged entity',
    'entity/entity-actor',
    'isRerun && now <= this.#purgedUntil',
    'false',
  ),
]
