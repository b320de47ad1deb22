import type { Mutant } from './mutant.ts'

const faults = 'packages/testkit/src/cluster/single-faults.ts'
const run = 'packages/troupe/src/test/explored-run.ts'
const explore = ['test/troupe/explore/explore.test']
const twins = ['test/troupe/explore/twins']

/** `exploreApp`. */
export const exploringMutants: readonly Mutant[] = [
  {
    name: 'exploring: later messages overtake a delayed one',
    file: faults,
    search: 'route === this.#delayed?.route',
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
]
