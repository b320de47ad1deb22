import type { Mutant } from './mutant.ts'

const at = (name: string): string => `packages/sharding/src/region/${name}.ts`
const standby = ['src/region/standby', 'test/sharding/standby']
const gracefulStop = ['test/troupe/app/graceful-stop']

/** Nodes that start and stop in a deploy. */
export const deployMutants: readonly Mutant[] = [
  {
    name: 'app actors: a node declines a singleton during its setup',
    file: 'packages/cluster/src/singleton/cluster-singleton.ts',
    search: "else if (known !== undefined || NodeStart.get(cluster.system).appSetup === 'Ended')",
    replacement: 'else',
    tests: ['test/troupe/app/actors'],
  },
  {
    name: 'app actors: a singleton is handed to a release without it',
    file: 'packages/cluster/src/singleton/singleton-manager.ts',
    search: 'if (this.#handedOverNodes.has(nodeKey(node))) return false',
    replacement: '',
    tests: ['test/troupe/app/actors'],
  },
  {
    name: 'app actors: they stop beside the singletons',
    file: 'packages/troupe/src/actors/app-actors.ts',
    search: "'cluster-exiting', 1",
    replacement: "'cluster-exiting', 0",
    tests: ['test/troupe/app/actors'],
  },
  {
    name: 'app actors: behaviors do not wait for setup',
    file: 'packages/sharding/src/cluster-sharding.ts',
    search: "NodeStart.get(this.#cluster.system).appSetup === 'Running'",
    replacement: 'false',
    tests: ['test/troupe/app/actors'],
  },
  {
    name: 'a joining host gets shards before its replica is complete',
    file: at('region-actor'),
    search: 'data.isComplete ||',
    replacement: 'true ||',
    tests: ['test/sharding/joining-host'],
  },
  {
    name: 'a joining host waits for a member without a replicator',
    file: at('region-actor'),
    search: ' || standby.mayEndBeforeSync(awaited)',
    replacement: '',
    tests: ['test/sharding/joining-host'],
  },
  {
    name: 'a joining host gives back the shards of behaviors',
    file: at('region-actor'),
    search: 'givesBackShards && (',
    replacement: '(',
    tests: ['test/sharding/joining-host'],
  },
  {
    name: 'a joining host is passed over at a cold start',
    file: 'packages/sharding/src/coordinator/coordinator.ts',
    search: 'isBusy || this.#awaitsStandby',
    replacement: 'isBusy',
    tests: ['test/sharding/joining-host'],
  },
  {
    name: 'a joining host is not awaited by the last ready node',
    file: 'packages/sharding/src/coordinator/coordinator.ts',
    search: 'TAKEOVER_MS = 3_000',
    replacement: 'TAKEOVER_MS = 0',
    tests: ['test/sharding/joining-host'],
  },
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
    search: ' && now - askedAt < replyTimeoutMs',
    replacement: '',
    tests: standby,
  },
  {
    name: 'a node on standby does not count towards hostsMin',
    file: at('standby'),
    search: 'this.#hasAllocationBegun ? 1 : hostsMin',
    replacement: '1',
    tests: standby,
  },
  {
    name: 'a node on standby says that it is ready',
    file: at('region'),
    search: 'isStaying && this.#standbyState === undefined && ',
    replacement: 'isStaying && ',
    tests: standby,
  },
  {
    name: 'a node on standby keeps its shards beside a ready node',
    file: at('region-actor'),
    search:
      '    if (givesBackShards && (hasChanged || isRetry)) this.#perform(this.#region.giveBackShards())\n',
    replacement: '',
    tests: standby,
  },
  {
    name: 'a leaving node stops running methods at leaveTimeoutMs',
    file: at('leave-times'),
    search: 'leaveTimeoutMs + (finishing?.extraMs ?? 0)',
    replacement: 'leaveTimeoutMs',
    tests: gracefulStop,
  },
  {
    name: 'a leaving node starts new methods until its deadline',
    file: at('graceful-leave'),
    search: "if (this.#stage === 'HandingOver') effects.push({ type: 'FinishRunning' })",
    replacement: '',
    tests: gracefulStop,
  },
  {
    name: 'a leaving node holds nested calls back too',
    file: at('entity-host'),
    search: 'setDeliveryFilter(finishing.isNested)',
    replacement: 'setDeliveryFilter(() => false)',
    tests: gracefulStop,
  },
  {
    name: 'a nested call that was parked in a stopping shard is not served',
    file: at('entity-host'),
    search: 'of this.#parkedWork.dueEntitiesIn(shard))',
    replacement: 'of this.#parkedWork.dueEntitiesIn(shard).slice(0, 0))',
    tests: gracefulStop,
  },
  {
    name: 'the last node closes its shards while methods run',
    file: at('graceful-leave'),
    search: 'this.#awaitsHandlers(elapsed, facts) ? [] : ',
    replacement: '',
    tests: gracefulStop,
  },
  {
    name: 'a rebalance stops serving nested calls too early',
    file: at('hand-off-asks'),
    search: ' + 2 * handlerMs',
    replacement: '',
    tests: ['src/region/hand-off-asks.test'],
  },
  {
    name: 'a new coordinator sends regions back to a shard that is stopping',
    file: at('region'),
    search:
      '    if (this.isMoving(shard, home.epoch)) return [handOffRequest([shard], home.epoch)]\n',
    replacement: '',
    tests: ['test/sharding/hand-off'],
  },
  {
    name: 'a handoff that its coordinator has left is never finished',
    file: at('region'),
    search: 'return [handOffRequest([shard], home.epoch)]',
    replacement: 'return []',
    tests: ['src/region/region.test'],
  },
]
