import type { Mutant } from './mutant.ts'

const at = (name: string): string => `packages/sharding/src/region/${name}.ts`
const standby = ['src/region/standby', 'test/sharding/standby']

/** Nodes that start and stop in a deploy. */
export const deployMutants: readonly Mutant[] = [
  {
    name: 'a node on standby hosts before its peers have answered',
    file: at('standby'),
    search: 'else if (ready + awaited < needed)',
    replacement: 'else if (ready < needed)',
    tests: standby,
  },
  {
    name: 'a node on standby waits for a silent peer for ever',
    file: at('standby'),
    search: ' && now - askedAt < answerMs',
    replacement: '',
    tests: standby,
  },
  {
    name: 'a node on standby does not count towards hostsMin',
    file: at('standby'),
    search: 'this.#isAllocating ? 1 : hostsMin',
    replacement: '1',
    tests: standby,
  },
  {
    name: 'a node on standby says that it is ready',
    file: at('region'),
    search: 'isStaying && this.#standby === undefined && ',
    replacement: 'isStaying && ',
    tests: standby,
  },
  {
    name: 'a node on standby keeps its shards beside a ready node',
    file: at('region-actor'),
    search: '    if (hasChanged || isRetry) this.#perform(this.#region.giveBackShards())\n',
    replacement: '',
    tests: standby,
  },
]
