import type { Mutant } from './mutant.ts'

const at = (name: string): string => `packages/cluster/src/downing/${name}.ts`
const machine = ['src/downing/downing.test']
const table = ['src/downing/table', 'src/downing/strategies']
const lease = ['src/downing/lease-keeper']
const nodes = ['test/cluster/split-brain']
const simulated = ['test/simulation/split-brain.test']

/** The split brain resolver: who is where, who stays, when, and who decides. */
export const downingMutants: readonly Mutant[] = [
  {
    name: 'a held partition counts against the isolated node',
    file: 'packages/cluster/src/arbiter/arbitration.ts',
    search: ' || this.isEvictionSuspended',
    replacement: '',
    tests: ['test/sharding/held-partition'],
  },
  {
    name: 'a pause fences a node in a held partition',
    file: 'packages/cluster/src/fencing/stall-driver.ts',
    search: 'env.node.arbitration?.isEvictionSuspended === true',
    replacement: 'false',
    tests: ['test/sharding/held-partition'],
  },
  {
    name: 'both halves of a split stay',
    file: at('strategies'),
    search: "    isHere ? 'Stay' : 'Go',\n    'LowestAddress',",
    replacement: "    'Stay',\n    'LowestAddress',",
    tests: table,
  },
  {
    name: 'of two halves the one with the lowest address among those that were Up before stays',
    file: at('strategies'),
    search: '    there: there.filter((each) => hasRole(each, role)),\n',
    replacement: '    there: there.filter((each) => hasRole(each, role) && !isNotUpYet(each)),\n',
    tests: table,
  },
  {
    name: 'those that leave are counted as if the other side knew them',
    file: at('strategies'),
    search: " && each.status !== 'Leaving',\n",
    replacement: ',\n',
    tests: table,
  },
  {
    name: 'nobody counts again',
    file: at('strategies'),
    search: "    if (again.verdict !== 'Stay') {\n",
    replacement: "    if (again.verdict === 'Stay' && again.verdict !== first.verdict) {\n",
    tests: table,
  },
  {
    name: 'who was downed is out of the count at once',
    file: at('strategies'),
    search: '[...there, ...partition.downed.filter(',
    replacement: '[...there, ...[].filter(',
    tests: simulated,
    simulation: 'a partition that changes at the moment of the downing decision never',
  },
  {
    name: 'a quorum is a quorum however many vote',
    file: at('strategies'),
    search: '  if (all > most) {\n',
    replacement: '  if (all > 2 * most) {\n',
    tests: table,
  },
  {
    name: 'of two members nobody stays for being the oldest',
    file: at('strategies'),
    search: 'its.length === 1 && others.length > 1',
    replacement: 'its.length === 1 && others.length >= 1',
    tests: table,
  },
  {
    name: 'a complaint is a broken link, whoever has heard of it',
    file: at('partition'),
    search: '      if (!seenBy.has(subject)) unheard.add(subject)\n',
    replacement: '      if (!seenBy.has(subject) && seenBy.has("")) unheard.add(subject)\n',
    tests: machine,
  },
  {
    name: 'an old complaint of the other side counts',
    file: at('partition'),
    search: '      else if (!seenBy.has(observer)) continue\n',
    replacement: '',
    tests: machine,
  },
  {
    name: 'a newcomer takes with it whom it cannot reach',
    file: at('partition'),
    search: '        if (!isNotUpYet(by) || isNotUpYet(about)) broken.add(subject)\n',
    replacement: '        broken.add(subject)\n',
    tests: machine,
  },
  {
    name: 'who has left votes',
    file: at('partition'),
    search: '  return confirmed.size === 0 || !confirmed.has(nodeKey(member.node))\n',
    replacement: '  return confirmed.size >= 0\n',
    tests: machine,
  },
  {
    name: 'everybody decides',
    file: at('downing'),
    search: '    return report.isDecider && isStable ? report : undefined\n',
    replacement: '    return isStable ? report : undefined\n',
    tests: machine,
  },
  {
    name: 'a decision is made before the partition is stable',
    file: at('downing'),
    search: 'stableForMs(now) >= this.#rules.stableAfterMs\n',
    replacement: 'stableForMs(now) >= 0 * this.#rules.stableAfterMs\n',
    tests: machine,
  },
  {
    name: 'a member that comes Up does not begin the wait anew',
    file: at('stability'),
    search: '    if (isReachabilityChanged || hasStatusChanged(before, gossip)) {\n',
    replacement: '    if (isReachabilityChanged) {\n',
    tests: machine,
  },
  {
    name: 'who could be reached in between is as if never reached',
    file: at('stability'),
    search: '      this.#firstChangeAt = undefined\n      return\n',
    replacement: '      return\n',
    tests: machine,
  },
  {
    name: 'the members that saw an earlier partition count for the present one',
    file: at('stability'),
    search: '      this.#stableSince = now\n      this.#seenBy = NO_KEYS\n    }\n',
    replacement: '      this.#stableSince = now\n    }\n',
    tests: machine,
  },
  {
    name: 'the smaller side asks for the lease at once',
    file: at('strategies'),
    search: "  const leaseDelayMs = verdict === 'Stay' ? 0 : leaseMinorityDelayMs\n",
    replacement: '  const leaseDelayMs = 0 * leaseMinorityDelayMs * verdict.length\n',
    tests: table,
  },
  {
    name: 'an answer about the lease counts although it came too late',
    file: at('lease-keeper'),
    search:
      "    if (this.#state.at !== 'Asked' || requestId !== this.#requestCount) return isHeld\n",
    replacement: '    if (requestId !== this.#requestCount) return isHeld\n',
    tests: lease,
  },
  {
    name: 'the lease is kept for ever',
    file: at('lease-keeper'),
    search: "    this.#state = { at: 'Idle' }\n    return true\n",
    replacement: '    return false\n',
    tests: lease,
  },
  {
    name: 'a decision is not published',
    file: at('driver'),
    search: "    this.#env.publish([{ type: 'DowningDecided', report }])\n",
    replacement: '',
    tests: nodes,
  },
  {
    name: 'the side with fewer members stays as well',
    file: at('strategies'),
    search: "    return ruling(here.length > there.length ? 'Stay' : 'Go', 'Majority', why)\n",
    replacement: "    return ruling('Stay', 'Majority', why)\n",
    tests: simulated,
    simulation: 'SplitBrainSpec: KeepMajority keeps the larger side of a partition',
  },
  {
    name: 'a side that is refused the lease stays',
    file: at('driver'),
    search: "      case 'Held':\n",
    replacement: "      case 'Refused':\n      case 'Held':\n",
    tests: simulated,
    simulation:
      'LeaseMajority5NodeSpec: the larger side of a partition acquires the lease and survives',
  },
  {
    name: 'only the first member of a side acts when nothing becomes stable',
    file: at('downing'),
    search: 'this.#mayDecide(gossip) ? report : undefined\n',
    replacement: 'report.isDecider && isStable ? report : undefined\n',
    tests: simulated,
    simulation:
      'DownAllUnstable5NodeSpec: all nodes are downed when reachability does not become stable',
  },
  {
    name: 'ends of a broken link stay',
    file: at('report'),
    search: '      ? [...indirect, ...there]\n',
    replacement: '      ? [...there, ...indirect.slice(0, 0)]\n',
    tests: simulated,
    simulation:
      'IndirectlyConnected3NodeSpec: both nodes of a broken link are downed, and the third',
  },
  {
    name: 'a short split is enough to go',
    file: at('downing'),
    search: '    this.#rules = rules\n',
    replacement: '    this.#rules = { ...rules, stableAfterMs: rules.stableAfterMs / 4 }\n',
    tests: simulated,
    simulation:
      'SurviveNetworkInstabilitySpec: partitions that heal before a downing decision remove no member',
  },
  {
    name: 'a side stays although one of its members has just fallen silent',
    file: at('driver'),
    search: '    if (report !== undefined && this.#mustAwaitHeartbeats(report)) return\n',
    replacement: '',
    tests: simulated,
    simulation: "when a partition's sides change just before the downing decision, the new",
  },
]
