import type { Mutant } from './mutant.ts'

const at = (name: string): string => `packages/cluster/src/membership/${name}.ts`
const tests = ['test/simulation/membership.test']
const reunion = 'after a minute of faults, all nodes agree on the membership again'
const shortSplit = 'a short partition removes no member'
const joiningInSplit = 'a node that restarts during a partition is not admitted until the'
const twice = 'a node that restarts while joining becomes a member, and its two'
const leaving = 'nodes that leave gracefully are never downed on a slow network'
const ownStandstill = 'a node does not mark other nodes unreachable because of its own'
const shortStandstill = 'a node whose process pauses for less than acceptablePauseMs is not marked'

/** Who is a member, in the eyes of whom: found by playing clusters through disasters. */
export const membershipMutants: readonly Mutant[] = [
  {
    name: 'a suspicion is never taken back',
    file: 'packages/cluster/src/failure-detection/heartbeats.ts',
    search: '      changes.push({ node, isReachable })\n',
    replacement: '      if (!isReachable) changes.push({ node, isReachable })\n',
    tests,
    simulation: shortSplit,
  },
  {
    name: 'silence is worrying too early',
    file: 'packages/cluster/src/failure-detection/failure-detector.ts',
    search: '    this.#settings = settings\n',
    replacement:
      '    this.#settings = { ...settings, acceptablePauseMs: 0 * settings.acceptablePauseMs }\n',
    tests,
    simulation: shortStandstill,
  },
  {
    name: 'whom nobody lets in starts a cluster of its own',
    file: at('joining'),
    search: '    if (!this.#isFirstSeed || this.#majorityNackedSince === undefined) return false\n',
    replacement: '    if (this.#majorityNackedSince === undefined) return true\n',
    tests,
    simulation: reunion,
  },
  {
    name: 'a leader does not wait until all have seen its view',
    file: at('membership'),
    search:
      '    return this.isMember && isConverged(this.#gossip, this.#self, this.#confirmedExits)\n',
    replacement: '    return this.isMember\n',
    tests,
    simulation: joiningInSplit,
  },
  {
    name: 'nobody remembers who was removed',
    file: at('gossip'),
    search: '    tombstones.set(key, wallMs)\n',
    replacement: "    if (key === '') tombstones.set(key, wallMs)\n",
    tests,
    simulation: reunion,
  },
  {
    name: 'two incarnations are Up at one address',
    file: at('leader-actions'),
    search: '  return members.filter((each) => each.node.address === node.address).length > 1\n',
    replacement:
      '  return members.filter((each) => each.node.address === node.address).length > 2\n',
    tests,
    simulation: twice,
  },
  {
    name: 'who stood still takes the silence of others for theirs',
    file: 'packages/cluster/src/failure-detection/heartbeats.ts',
    search: '    if (lateMs > 0) {\n',
    replacement: '    if (lateMs > 1e9) {\n',
    tests,
    simulation: ownStandstill,
  },
  {
    name: 'who exits is let go before it is done',
    file: at('leader-actions'),
    search: '    const isGone = unreachable.has(key) || confirmedExits.has(key)\n',
    replacement: '    const isGone = unreachable.has(key) || confirmedExits.size >= 0\n',
    tests,
    simulation: leaving,
  },
  {
    name: 'a member with unknown features counts as having all',
    file: at('member-features'),
    search: 'common &= bits ?? 0',
    replacement: 'common &= bits ?? common',
    tests: ['member-features'],
  },
  {
    name: 'the features of a member are forgotten with its links',
    file: at('member-features'),
    search: 'this.#ownFeatures : before.get(key)',
    replacement: 'this.#ownFeatures : undefined',
    tests: ['member-features'],
  },
  {
    name: 'members with unknown features are not dialled',
    file: at('membership-actor'),
    search: 'if (features.wasQueried)',
    replacement: 'if (!features.wasQueried)',
    tests: ['test/cluster/member-features'],
  },
  {
    name: 'a node forms a second cluster beside a seed that lacks a required feature',
    file: at('joining-driver'),
    search: 'this.#stopIfOutdated(this.#seeds)',
    replacement: 'this.#stopIfOutdated([])',
    tests: ['test/cluster/outdated-peers'],
  },
]
