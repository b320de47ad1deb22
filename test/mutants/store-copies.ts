import type { Mutant } from './mutant.ts'

const arbitration = 'packages/cluster/src/arbiter/arbitration.ts'
const gate = 'packages/cluster/src/membership/join-gate.ts'
const watch = 'packages/troupe/src/store/store-watch.ts'
const simulated = ['test/simulation/store-copies']
const watched = ['test/troupe/app/store-watch']

/** Copied, restored and deposed stores. */
export const storeCopyMutants: readonly Mutant[] = [
  {
    name: 'the nodes in a copied roster need no proof',
    file: arbitration,
    search: 'isProven: this.#rosterReadAt > -Infinity',
    replacement: 'isProven: true',
    tests: simulated,
  },
  {
    name: 'a member admits a node that its roster lacks',
    file: gate,
    search: "(arbiter.machine.isInRoster(uid) ? 'Admit' : 'Ignore')",
    replacement: "'Admit'",
    tests: simulated,
  },
  {
    name: 'a read alone renews a lease',
    file: arbitration,
    search: 'this.#store.cannotFailOver === true',
    replacement: 'this.#store.cannotFailOver !== false',
    tests: simulated,
  },
  {
    name: 'an older roster goes unnoticed',
    file: arbitration,
    search: 'if (version >= this.#lastRead.version)',
    replacement: 'if (version >= 0)',
    tests: simulated,
  },
  {
    name: 'a member ignores the evidence of another',
    file: 'packages/cluster/src/arbiter/shared-store.ts',
    search: 'sameNode(member.node, from)',
    replacement: 'sameNode(member.node, from) && evidence === ""',
    tests: simulated,
  },
  {
    name: 'a seed admits a node on a copy',
    file: gate,
    search: "(isSeen ? 'Admit' : 'Refuse')",
    replacement: "(isSeen ? 'Admit' : 'Admit')",
    tests: watched,
  },
  {
    name: 'a failed store call does not hold the next write',
    file: watch,
    search: '    this.#trustedUntil = -Infinity\n',
    replacement: '',
    tests: watched,
  },
  {
    name: 'a lower revision goes unnoticed',
    file: watch,
    search: 'fence === undefined || outcome.revision === 0',
    replacement: 'fence === undefined || outcome.revision >= 0',
    tests: watched,
  },
  {
    name: 'an entity that was created again counts as a restore',
    file: watch,
    search: 'revision > 0 && generation <= fence.generation',
    replacement: 'revision > 0 && generation >= 0',
    tests: watched,
  },
  {
    name: 'a removed entity counts as a restore',
    file: watch,
    search: 'fence === undefined || outcome.revision === 0',
    replacement: 'fence === undefined',
    tests: watched,
  },
  {
    name: 'writes do not raise the version of the timeline',
    file: watch,
    search: "if (outcome.type === 'Written') this.#hasWritten = true",
    replacement: "if (outcome.type === 'Written') this.#hasWritten = false",
    tests: watched,
  },
]
