import type { Mutant } from './mutant.ts'

const ENTITY = 'packages/troupe/src/entity'
const SIMULATED = {
  tests: ['test/simulation/app-mirror.test'],
  simulation: 'a mirror shows only stored states, never goes back, and converges to the store',
}

/** A mirror shows only stored states, and converges to the store. */
export const mirrorMutants: readonly Mutant[] = [
  {
    name: "mirrors: an entry of a removed record wins over the next record's",
    file: 'packages/crdt/src/versioned-map.ts',
    search: 'a.generation - b.generation || a.revision - b.revision',
    replacement: 'a.revision - b.revision || a.generation - b.generation',
    tests: ['packages/crdt/src/versioned-map.test'],
  },
  {
    name: 'mirrors: an absent record leaves its entry',
    file: `${ENTITY}/mirrors/copy-rule.ts`,
    search: 'return before && { ...before, revision: Number.MAX_SAFE_INTEGER }',
    replacement: 'return undefined',
    ...SIMULATED,
  },
  {
    name: 'mirrors: a restored state loses against the entry from before the restore',
    file: `${ENTITY}/mirrors/copy-rule.ts`,
    search: 'era: now.era + 1',
    replacement: 'era: now.era',
    tests: ['test/troupe/app/mirror-scans.test'],
  },
  {
    name: 'mirrors: an entry is published before its write is confirmed',
    file: `${ENTITY}/stored-entity.ts`,
    search: 'const entries = this.mirrored?.takeUnwritten()',
    replacement:
      'const entries = this.mirrored?.takeUnwritten()\nthis.mirrored?.written(write, entries, this.#generation)',
    ...SIMULATED,
  },
  {
    name: 'mirrors: a removal is forgotten while a member is unreachable',
    file: 'packages/replicator/src/exchange/anti-entropy.ts',
    search: '!this.#forgetsEarly || !this.#members.areAllReachable',
    replacement: '!this.#forgetsEarly',
    tests: ['test/troupe/app/mirror-removals.test'],
  },
  {
    name: 'mirrors: an overfull mirror can be read',
    file: 'packages/troupe/src/actors/mirror.ts',
    search: 'if (isOverfull(key, data))',
    replacement: 'if (false)',
    tests: ['test/troupe/app/mirror-limits.test'],
  },
  {
    name: 'mirrors: no scan follows the departure of a member',
    file: `${ENTITY}/mirrors/scan-schedule.ts`,
    search: 'if (!this.#members.isSubsetOf(members)) this.#dueSince ??= now',
    replacement: '',
    ...SIMULATED,
  },
]
