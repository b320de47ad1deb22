import type { Mutant } from './mutant.ts'

const faults = 'packages/testkit/src/cluster/single-faults.ts'
const run = 'packages/troupe/src/test/explored-run.ts'
const search = 'packages/troupe/src/test/explore.ts'
const invariants = 'packages/troupe/src/test/invariants.ts'
const allFaults = ['test/troupe/explore/all-faults']
const checks = ['test/troupe/explore/invariants']
const explore = ['test/troupe/explore/explore.test']
const twins = ['test/troupe/explore/twins']

/** `exploreApp`. */
export const exploringMutants: readonly Mutant[] = [
  {
    name: 'exploring: later messages overtake a delayed one',
    file: faults,
    search: 'this.#held.get(route)?.push(deliver) !== undefined',
    replacement: 'false',
    tests: explore,
  },
  {
    name: 'exploring: local messages are lost',
    file: faults,
    search: "via !== 'Direct'",
    replacement: 'true',
    tests: explore,
  },
  {
    name: 'exploring: a reply on the same node gets no fault',
    file: faults,
    search: ' || isHeld(recipient)',
    replacement: '',
    tests: explore,
  },
  {
    name: 'exploring: the scenario resumes during a crash',
    file: run,
    search: 'cluster.run(restart)',
    replacement: 'undefined',
    tests: explore,
  },
  {
    name: 'exploring: a crash ends the asks of the test',
    file: 'packages/troupe/src/test/harness.ts',
    search: 'if (outside === undefined)',
    replacement: 'if (true)',
    tests: explore,
  },
  {
    name: 'exploring: a local write survives the crash',
    file: run,
    search: 'hasReplied && isSameProcess()',
    replacement: 'false',
    tests: twins,
  },
  {
    name: 'exploring: a whole batch overtakes',
    file: faults,
    search: 'surplus > 0',
    replacement: 'surplus > 9',
    tests: allFaults,
  },
  {
    name: 'exploring: only one message ever overtakes',
    file: search,
    search: 'stack.push([...before, next])',
    replacement: 'void next',
    tests: allFaults,
  },
  {
    name: 'exploring: a race is reported as a delay',
    file: search,
    search: 'error !== undefined && !isLate',
    replacement: 'error !== undefined',
    tests: allFaults,
  },
  {
    name: 'exploring: the failure of a late message is forgotten',
    file: search,
    search: 'lateError ??= error',
    replacement: '',
    tests: allFaults,
  },
  {
    name: 'exploring: a lag of one node holds back all',
    file: faults,
    search: 'this.#laggingNode = injection.node',
    replacement: '',
    tests: allFaults,
  },
  {
    name: 'exploring: a lag holds back the keys of sharding',
    file: 'packages/replicator/src/replicator-actor.ts',
    search: '!isRuntimeKey(message.name)',
    replacement: 'true',
    tests: allFaults,
  },
  {
    name: 'exploring: a late crash precedes the write',
    file: faults,
    search: '1.5 * landsInMs',
    replacement: '0',
    tests: allFaults,
  },
  {
    name: 'exploring: a caller never crashes',
    file: faults,
    search: ' || this.#crashesCaller(traced)',
    replacement: '',
    tests: allFaults,
  },
  {
    name: 'exploring: the second fault may precede the first',
    file: search,
    search: '(next ? earlier : later)',
    replacement: 'later',
    tests: allFaults,
  },
  {
    name: 'exploring: default faults get the new placement',
    file: search,
    search: "this.#isSpread = options.faults === 'all'",
    replacement: 'this.#isSpread = true',
    tests: allFaults,
  },
  {
    name: 'exploring: a scenario can catch a violation',
    file: invariants,
    search: 'if (this.violation !== undefined) throw this.violation',
    replacement: '',
    tests: checks,
  },
  {
    name: 'exploring: a node that is down violates an invariant',
    file: invariants,
    search: "cause.code === 'NODE_STOPPED'",
    replacement: 'false',
    tests: checks,
  },
  {
    name: 'exploring: a condition must hold in the last run',
    file: invariants,
    search: 'conditions.getOrInsert(name, false)',
    replacement: 'conditions.set(name, false)',
    tests: checks,
  },
]
