import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/sharding/src/${file}.ts`
const remembering = ['test/sharding/remembering.test']

/** Which entities run, and come back by themselves. */
export const entityMutants: readonly Mutant[] = [
  {
    name: 'entities of a shard that moves on are started here again',
    file: at('remembering/remembering'),
    search: '    if (this.#open.get(shard)?.leavesBy === undefined) this.#starts.add(id, shard)\n',
    replacement: '    this.#starts.add(id, shard)\n',
    tests: ['test/simulation/sharding.test'],
    simulation: 'the same holds for entities that are remembered',
  },
  {
    name: 'a shard moves before it is stored who has asked to end',
    file: at('remembering/remembering'),
    search: '!open.memory.isIdle && this.#now()',
    replacement: '!open.memory.isIdle && Infinity * this.#now()',
    tests: ['test/simulation/sharding.test'],
    simulation: 'the same holds for entities that are remembered',
  },
  {
    name: 'late news of who is remembered changes nothing',
    file: at('remembering/remembering'),
    search: '    if (isStored === isHere) return\n',
    replacement: '    if (isStored || isHere || true) return\n',
    tests: remembering,
  },
  {
    name: 'an entity that asks to end is remembered all the same',
    file: at('remembering/remembering'),
    search: '    else if (how.isWish) {\n',
    replacement: '    else if (how.isWish && how.isAwaited) {\n',
    tests: remembering,
  },
  {
    name: 'a node that cannot read whom it has to remember gets shards',
    file: at('region/region'),
    search: ' && this.#hasMemory\n',
    replacement: '\n',
    tests: remembering,
  },
  {
    name: 'an entity runs before it is stored',
    file: at('remembering/remembering'),
    search: '    this.#write(shard)\n    return false\n',
    replacement: '    this.#write(shard)\n    return true\n',
    tests: remembering,
  },
  {
    name: 'all remembered entities start at once',
    report: 'akka #20744',
    file: at('remembering/remembering'),
    search: 'this.#starts.take(max, this.#now())',
    replacement: 'this.#starts.take(max + 1e9, this.#now())',
    tests: remembering,
  },
  {
    name: 'whose turn to start comes while the node is in doubt is forgotten',
    file: at('remembering/remembering'),
    search: '    if (!this.#host.mayWork()) return\n',
    replacement: '    if (!this.#host.mayWork()) this.#starts.take(1e9, this.#now())\n',
    tests: remembering,
  },
  {
    name: 'entities of another number of shards are left behind',
    file: at('remembering/remembering'),
    search:
      '      if (shard === undefined) this.#oldKeys.set(name, this.#keys.named(name))\n      else if',
    replacement: '      if (shard === undefined || name === undefined) return\n      if',
    tests: remembering,
  },
  {
    name: 'shards move while versions are mixed',
    file: at('hosting-members'),
    search: 'isOut.size === 0 && isOneVersion && members',
    replacement: 'isOut.size === 0 && (isOneVersion || true) && members',
    tests: ['test/sharding/allocation.test'],
  },
  {
    name: 'workers begin before those of another number have ended',
    file: at('daemon/generation'),
    search: '  if (end.length > 0) return { end, begin: [] }\n',
    replacement: '',
    tests: ['packages/sharding/src/daemon', 'test/sharding/daemon-process.test'],
  },
  {
    name: 'newcomers always take the place of regulars',
    file: at('passivation/tiny-lfu'),
    search: '? quiet : newcomer\n',
    replacement: '? quiet : (newcomer && quiet)\n',
    tests: ['packages/sharding/src/passivation'],
  },
]
