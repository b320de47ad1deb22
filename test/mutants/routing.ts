import type { Mutant } from './mutant.ts'

const logic = 'packages/actor/src/routing/routing-logic.ts'
const ring = 'packages/actor/src/routing/hash-ring.ts'
const routees = 'packages/actor/src/routing/routees.ts'
const pool = 'packages/actor/src/routing/pool-router.ts'
const group = 'packages/actor/src/routing/group-router.ts'
const registry = 'packages/actor/src/receptionist/service-registry.ts'
const receptionist = 'packages/actor/src/receptionist/receptionist-actor.ts'
const topic = 'packages/actor/src/patterns/topic.ts'
const spawn = 'packages/actor/src/patterns/spawn-protocol.ts'
const routing = [
  'actor/src/routing',
  'test/actor/routers',
  'test/actor/group-routers',
  'test/actor/services-of',
]
const registering = ['actor/src/receptionist/service-registry', 'test/actor/receptionist']
const publishing = ['test/actor/topics']
const spawning = ['test/actor/spawn-protocol']

/** Who gets a message, and who knows whom. */
export const routingMutants: readonly Mutant[] = [
  {
    name: 'a routee in the way of the next is skipped when it stays',
    file: logic,
    search: 'compareRoutees(each, next) >= 0',
    replacement: 'compareRoutees(each, next) > 0',
    tests: routing,
  },
  {
    name: 'round robin begins in front whenever somebody goes',
    file: logic,
    search: '    if (next === undefined) return\n',
    replacement: '    return\n',
    tests: routing,
  },
  {
    name: 'round robin goes on beyond the last one',
    file: logic,
    search: 'next === this.#routees.length ? 0 : next',
    replacement: 'next',
    tests: routing,
  },
  {
    name: 'hash rings of different nodes do not agree',
    file: routees,
    search: '{ path, address: nodeAddress }',
    replacement: "{ path, address: '' }",
    tests: routing,
  },
  {
    name: 'a hash ring of before is used on',
    file: logic,
    search: '    this.#ring = undefined\n',
    replacement: '',
    tests: routing,
  },
  {
    name: 'routees of one path on two nodes share their points',
    file: logic,
    search: 'address + path',
    replacement: 'path',
    tests: routing,
  },
  {
    name: 'what lies behind the last point belongs to nobody',
    file: ring,
    search: 'this.#lowestIn(++bucket % buckets, 0)',
    replacement: '++bucket < buckets ? this.#lowestIn(bucket, 0) : this.#hashes.length',
    tests: routing,
  },
  {
    name: 'a hash ring has a point less of each',
    file: ring,
    search: 'i <= virtualNodes',
    replacement: 'i < virtualNodes',
    tests: routing,
  },
  {
    name: 'routers draw from one source',
    file: routees,
    search: 'random.fork(`router ${path}`)',
    replacement: 'random',
    tests: routing,
  },
  {
    name: 'a pool works on without anybody',
    file: pool,
    search: 'if (routees.count > 0) return Behaviors.same',
    replacement: 'return Behaviors.same',
    tests: routing,
  },
  {
    name: 'a pool does not notice that a child has stopped',
    file: pool,
    search: '    for (const child of children) context.watch(child)\n',
    replacement: '',
    tests: routing,
  },
  {
    name: 'a group uses unreachable routees as well',
    file: group,
    search: 'serviceInstances.length > 0 ? serviceInstances : allServiceInstances',
    replacement: 'allServiceInstances',
    tests: routing,
  },
  {
    name: 'a group uses no unreachable routee ever',
    file: group,
    search: 'serviceInstances.length > 0 ? serviceInstances : allServiceInstances',
    replacement: 'serviceInstances',
    tests: routing,
  },
  {
    name: 'a group forgets what came before the first listing',
    file: group,
    search: 'return stash.unstashAll(routing)',
    replacement: 'return routing',
    tests: routing,
  },
  {
    name: 'a group that was restarted listens twice',
    file: group,
    search: "if (signal.type === 'PreRestart')",
    replacement: "if (signal.type === 'PostStop')",
    tests: routing,
  },
  {
    name: 'a second registration counts as a change',
    file: registry,
    search: 'if (entry.localInstances.has(identity)) return false',
    replacement: 'if (entry.localInstances.has(identity)) return true',
    tests: registering,
  },
  {
    name: 'a stopped subscriber is kept',
    file: registry,
    search: '    for (const name of names) this.unsubscribe(name, ref)\n',
    replacement: '',
    tests: registering,
  },
  {
    name: 'listings are out of date',
    file: registry,
    search: '    entry.localInstances.set(identity, ref)\n    entry.invalidateLists()\n',
    replacement: '    entry.localInstances.set(identity, ref)\n',
    tests: registering,
  },
  {
    name: 'a change of reachability hides one of instances',
    file: registry,
    search: " && change === 'Nothing'",
    replacement: '',
    tests: registering,
  },
  {
    name: 'a service is not watched',
    file: receptionist,
    search: '    this.#context.watch(service)\n',
    replacement: '',
    tests: registering,
  },
  {
    name: 'a service is not watched any more when it gives up one of its keys',
    file: receptionist,
    search: 'if (this.#clusterObserver?.equals(ref) === true || this.#registry.isUsed(ref)) return',
    replacement: 'if (this.#clusterObserver?.equals(ref) === true) return',
    tests: registering,
  },
  {
    name: 'a command that is none ends the receptionist',
    file: receptionist,
    search: 'SupervisorStrategy.resume',
    replacement: 'SupervisorStrategy.stop',
    tests: registering,
  },
  {
    name: 'a topic publishes to its own subscribers only',
    file: topic,
    search: '    for (const other of this.#otherInstances) other.tell(published)\n',
    replacement: '    void published\n',
    tests: publishing,
  },
  {
    name: 'a topic serves its own subscribers twice',
    file: topic,
    search: '(each) => !each.equals(this.#context.self)',
    replacement: '() => true',
    tests: publishing,
  },
  {
    name: 'a topic is deregistered while it has subscribers',
    file: topic,
    search: 'wasThere && this.#subscriberCount === 0',
    replacement: 'wasThere',
    tests: publishing,
  },
  {
    name: 'a topic that was restarted listens twice',
    file: topic,
    search: '    this.#receptionist.unsubscribe(this.#key, this.#listingAdapter)\n',
    replacement: '',
    tests: publishing,
  },
  {
    name: 'a name that is taken is given again',
    file: spawn,
    search: '    if (context.child(candidate) === undefined) return candidate\n',
    replacement: '    return candidate\n',
    tests: spawning,
  },
  {
    name: 'a bad request ends the guardian',
    file: spawn,
    search: "    context.system.deadLetters.drop(message, context.self, 'SpawnRefused')\n",
    replacement: '    throw error\n',
    tests: spawning,
  },
]
