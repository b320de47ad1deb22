import type { Mutant } from './mutant.ts'

const machine = 'packages/cluster/src/arbiter/arbitration.ts'
const table = ['src/arbiter/arbitration']
const app = ['test/troupe/app/arbiter']
const simulated = ['test/simulation/arbiter-majority']
const lostZone = {
  tests: simulated,
  simulation: 'no confirmed majority write is lost when some nodes lose their peers',
}
const shortCuts = {
  tests: simulated,
  simulation: 'short partitions and stalled connections cause no node to be evicted',
}

/** Majorities and links in a cluster whose store is the arbiter. */
export const arbiterMutants: readonly Mutant[] = [
  {
    name: 'arbiter: a cut-off node confirms majority writes',
    file: 'packages/replicator/src/replicator.ts',
    search: "isMajority: consistency.type === 'WriteMajority'",
    replacement: 'isMajority: false',
    ...lostZone,
  },
  {
    name: 'arbiter: a cut-off node confirms majority reads',
    file: 'packages/replicator/src/replicator.ts',
    search: "isMajority: consistency.type === 'ReadMajority'",
    replacement: 'isMajority: false',
    ...lostZone,
  },
  {
    name: 'arbiter: a node is cut off only when its lease has expired',
    file: machine,
    search: 'hasLease && now - this.#rosterReadAt <= SILENT_MS',
    replacement: 'hasLease',
    ...lostZone,
  },
  {
    name: 'arbiter: old beats on a healed link end the cut-off',
    file: machine,
    search: 'peer.lastHeartbeatAt - peer.resumedAt < ROUND_MS',
    replacement: 'false',
    ...lostZone,
  },
  {
    name: 'arbiter: a held majority counts the replies of evicted members',
    file: 'packages/replicator/src/quorum/quorum.ts',
    search: '    this.#repliedPeers.delete(by)\n    this.#refusingPeers.add(by)',
    replacement: '    this.#refusingPeers.add(by)',
    tests: ['src/quorum/quorum'],
  },
  {
    name: 'arbiter: reads of an old primary end the cut-off',
    file: machine,
    search: 'hasLease && now - this.#rosterReadAt',
    replacement: 'now - this.#rosterReadAt',
    tests: table,
  },
  {
    name: 'arbiter: a majority read shrinks at once after evictions',
    file: 'packages/replicator/src/exchange/member-view.ts',
    search: 'until: now + REPAIR_MS',
    replacement: 'until: now',
    tests: simulated,
    simulation: 'a majority read sees the last writes of several nodes that were',
  },
  {
    name: 'arbiter: a silent link is not replaced',
    file: 'packages/cluster/src/links/outbound-stream.ts',
    search: 'this.#isConnected ? youngMs :',
    replacement: 'this.#isConnected ? Infinity :',
    ...shortCuts,
  },
  {
    name: 'arbiter: a pending dial is not repeated',
    file: 'packages/cluster/src/links/outbound-stream.ts',
    search: ': REDIAL_MS)',
    replacement: ': Infinity)',
    tests: ['src/links/outbound-stream'],
  },
  {
    name: 'arbiter: a node that is reported as silent does not dial again',
    file: machine,
    search: ' || entry.cutFrom.includes(this.#self.uid)',
    replacement: '',
    ...shortCuts,
  },
  {
    name: 'arbiter: a node is expelled before new links can reach it',
    file: machine,
    search: '>= EXPEL_MS',
    replacement: '>= SETTLE_MS',
    ...shortCuts,
  },
  {
    name: 'arbiter: a link is replaced in a short cut',
    file: machine,
    search: 'const silent = this.silentLivePeers(now, this.#leaseMs)',
    replacement: 'const silent = this.silentLivePeers(now)',
    tests: table,
  },
  {
    name: 'arbiter: an expelled node announces a graceful exit',
    file: 'packages/cluster/src/cluster.ts',
    search: 'if (this.#arbiter !== undefined && this.#node.isShutDown) return',
    replacement: '',
    tests: app,
  },
  {
    name: 'arbiter: a test skips the time in which a node lease would expire',
    file: 'packages/troupe/src/test/test-store.ts',
    search: 'this.#cuts.add(cut)\n    this.onFault?.()',
    replacement: 'this.#cuts.add(cut)',
    tests: app,
  },
]
