import type { Mutant } from './mutant.ts'

const manager = 'packages/cluster/src/singleton/singleton-manager.ts'
const singletons = ['test/simulation/singleton.test']
const singletonEnds = "a singleton on a partition's minority side stops before its successor starts"
const oneSingleton = 'a singleton never has two live instances'

const at = (file: string): string => `packages/sharding/src/${file}.ts`
const tests = ['test/simulation/sharding.test']
const oneInstance = 'an entity never has two live instances under faults, and replies again'
const minorityEnds =
  "entities on a partition's minority side stop before the majority restarts them"
const nothingLost = 'while shards move and no link fails, every message is either handled'

/** What there may be only one of, and what is said to it meanwhile. */
export const singletonAndShardMutants: readonly Mutant[] = [
  {
    name: 'a promise to stop counts as the end of a singleton',
    file: manager,
    search: '        this.#retries = 0\n        return []\n',
    replacement:
      '        this.#handedOverNodes.add(nodeKey(from))\n        return this.#tryToBecomeOldest(now, false)\n',
    tests: singletons,
    simulation: oneSingleton,
  },
  {
    name: 'a singleton starts although its node may still run on the other side',
    file: manager,
    search: '    const untilMs = this.#marginTracker.marginEndsAt(node, now)\n',
    replacement: '    const untilMs = 0 * this.#marginTracker.marginEndsAt(node, now)\n',
    tests: singletons,
    simulation: singletonEnds,
  },
  {
    name: 'a singleton starts without asking the one before it',
    file: manager,
    search: '    if (before.length === 0) {\n',
    replacement: '    if (before.length >= 0) {\n',
    tests: singletons,
    simulation: oneSingleton,
  },
  {
    name: 'a singleton of a node in the minority lives on',
    file: 'packages/cluster/src/singleton/singleton-manager-actor.ts',
    search: '        if (this.#isolation.mustPause) this.#stopForPartition()\n',
    replacement: '',
    tests: singletons,
    simulation: singletonEnds,
  },
  {
    name: 'a shard counts as stopped before its entities are',
    file: at('region/hand-off'),
    search: 'entities.hasShard(shard) || ',
    replacement: '',
    tests,
    simulation: oneInstance,
  },
  {
    name: 'every removed node counts as stopped',
    file: at('coordinator/coordinator-actor'),
    search: 'new RemovedNodes(cluster.settings.stableAfterMs)',
    replacement: 'new RemovedNodes(0 * cluster.settings.stableAfterMs)',
    tests,
    simulation: minorityEnds,
  },
  {
    name: 'an old order to host a shard is followed',
    file: at('region/region'),
    search: '    const hasEnded = epoch <= (this.#stoppedEpochs.get(shard) ?? 0)\n',
    replacement: '    const hasEnded = epoch < 0 * (this.#stoppedEpochs.get(shard) ?? 0)\n',
    tests: ['packages/sharding/src/region/region.test'],
  },
  {
    name: 'what waited for a shard is forgotten when it begins here',
    file: at('region/region'),
    search:
      "    return this.#takeBuffer(shard).map(({ envelope }) => ({ type: 'Deliver', envelope }))\n",
    replacement: '    this.#takeBuffer(shard)\n    return []\n',
    tests,
    simulation: nothingLost,
  },
  {
    name: 'the coordinator does not care who else has a shard',
    file: at('coordinator/coordinator'),
    search:
      "    if (epoch <= this.#homes.epochOf(shard)) return [send(node, { type: 'HandOff', shard, epoch })]\n",
    replacement: '    if (epoch <= this.#homes.epochOf(shard)) return []\n',
    tests: ['packages/sharding/src/coordinator/coordinator.test'],
  },
  {
    name: 'a shard gets a new home while it may still run on the old one',
    file: at('coordinator/coordinator'),
    search:
      '    const isBusy = this.#homes.hasHomeOrPendingWrite(shard) || this.#lostShards.has(shard)\n',
    replacement: '    const isBusy = this.#homes.hasHomeOrPendingWrite(shard)\n',
    tests,
    simulation: minorityEnds,
  },
  {
    name: 'entities of a node in the minority live on',
    file: at('region/region-actor'),
    search: 'return this.#perform(this.#region.pauseHosting())',
    replacement: 'return',
    tests,
    simulation: minorityEnds,
  },
  {
    name: 'entities of a node that stood still go on as if nothing had been',
    file: 'packages/cluster/src/fencing/held-messages.ts',
    search: 'letsPass: (context) => !permission.isFencedFor(context),',
    replacement: 'letsPass: () => true,',
    tests: ['test/simulation/pauses.test'],
    simulation: 'after a process pause, entities handle no message until their node has',
  },
  {
    name: 'two nodes that claim to coordinate at the same time both do',
    file: at('coordinator/coordinator-election'),
    search: 'if (rivals.length > 0)',
    replacement: 'if (rivals.length > 9)',
    tests: ['packages/sharding/src/coordinator/coordinator-election.test'],
  },
  {
    name: 'a shard moves before the last messages to it have arrived',
    file: at('coordinator/shard-moves'),
    search: '    if (move.waitingFor.size > 0 || move.isStopping) return []\n',
    replacement: '    if (move.isStopping) return []\n',
    tests,
    simulation: nothingLost,
  },
  {
    name: 'what an earlier home of a shard says late counts for its next move',
    file: at('coordinator/shard-moves'),
    search: 'move?.home.epoch !== epoch ||',
    replacement: 'move === undefined || epoch < 0 ||',
    tests: ['packages/sharding/src/coordinator/coordinator-moves.test'],
  },
  {
    name: 'who is told that a shard moves goes on to send to its old home',
    file: at('region/region'),
    search:
      '    if ((this.#homes.get(shard)?.epoch ?? 0) <= home.epoch) this.#homes.delete(shard)\n',
    replacement: '',
    tests,
    simulation: nothingLost,
  },
  {
    name: 'what waited for an entity comes after what was said later',
    file: at('region/hand-off'),
    search: '    if (first !== undefined && epoch !== undefined && !isForced)\n',
    replacement: '    if (first !== undefined && epoch !== undefined && isForced)\n',
    tests,
    simulation: nothingLost,
  },
  {
    name: 'an entity that rests loses what it has not read yet',
    file: at('region/entity-host'),
    search: 'this.#entities.markStopping(',
    replacement: 'this.#context.stop(entity.ref); this.#entities.markStopping(',
    tests,
    simulation: nothingLost,
  },
  {
    name: 'the age of a member that is gone is given again',
    file: 'packages/cluster/src/membership/membership.ts',
    search: '      this.#digest = digestOf(after)\n',
    replacement: '      this.#highestUpNumber = 0\n      this.#digest = digestOf(after)\n',
    tests: ['packages/cluster/src/membership/membership.test', 'test/cluster/singleton.test'],
  },
  {
    name: 'a shard waits for ever for a lease that its node cannot ask for',
    file: at('region/shard-leases'),
    search: 'const SILENT_MS = 5_000\n',
    replacement: 'const SILENT_MS = Infinity\n',
    tests: ['test/sharding/leases.test'],
  },
  {
    name: 'entities that a store refuses stay where they are',
    file: at('region/region-actor'),
    search: '    const effects = this.#region.onEpochRefused(epoch)\n',
    replacement: '    const effects = this.#region.onEpochRefused(-epoch)\n',
    tests: ['test/sharding/later-owner.test'],
  },
  {
    name: 'a second cluster is not noticed',
    file: 'packages/cluster/src/membership/joining-driver.ts',
    search: '    this.#sendInitJoin(absent)\n',
    replacement: '',
    tests: ['test/cluster/membership.test'],
  },
]
