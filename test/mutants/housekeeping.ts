import type { Mutant } from './mutant.ts'

const replicator = (file: string): string => `packages/replicator/src/${file}.ts`
const simulated = {
  tests: ['test/simulation/replicator-deploys.test'],
  simulation: 'replicated data outlives every process',
}
const tested = { tests: ['test/replicator/deploys.test'] }

/** What the replicator must remember when its processes are replaced. */
export const housekeepingMutants: readonly Mutant[] = [
  {
    name: 'housekeeping: a crash leaves the times of uses as they were',
    file: replicator('housekeeping/housekeeping'),
    search: 'if (!this.#handedOver.delete(change.node))',
    replacement: 'if (!this.#handedOver.delete(change.node) && false)',
    ...simulated,
  },
  {
    name: 'housekeeping: a graceful leave counts as a use of every key',
    file: replicator('housekeeping/housekeeping'),
    search: 'if (!this.#handedOver.delete(change.node))',
    replacement: 'if (!this.#handedOver.delete(change.node) || true)',
    ...simulated,
  },
  {
    name: 'housekeeping: a leaving node keeps its uses to itself',
    file: replicator('housekeeping/housekeeping'),
    search: '[...this.expiry.facts(now), {',
    replacement: '[{',
    ...simulated,
  },
  {
    name: 'housekeeping: a handover counts under other expiry settings',
    file: replicator('housekeeping/housekeeping'),
    search: "if (kind === 'HandedOver' && name === this.#expiryId)",
    replacement: "if (kind === 'HandedOver')",
    ...simulated,
  },
  {
    name: 'housekeeping: pruning counts as a use of a key',
    file: replicator('replicator'),
    search: 'if (since === 0) this.#housekeeping',
    replacement: 'if (since >= 0) this.#housekeeping',
    ...simulated,
  },
  {
    name: 'housekeeping: a restart of all nodes leaves stored keys unused',
    file: replicator('housekeeping/housekeeping'),
    search: 'if (!hasRun && !hasUses)',
    replacement: 'if (!hasRun && hasUses)',
    ...simulated,
  },
  {
    name: 'housekeeping: departures are not inherited',
    file: replicator('housekeeping/housekeeping'),
    search: '    yield* this.#pruning.facts(now)\n',
    replacement: '',
    ...simulated,
  },
  {
    name: 'housekeeping: a member is pruned like a departed one',
    file: replicator('housekeeping/housekeeping'),
    search: 'if (!isMember) this.#pruning',
    replacement: 'if (!isMember || name) this.#pruning',
    ...tested,
  },
  {
    name: 'housekeeping: a departed replica is forgotten while stored copies name it',
    file: replicator('housekeeping/housekeeping'),
    search: 'if (this.#durable === undefined) return SETTLE_MS',
    replacement: 'if (SETTLE_MS > 0) return SETTLE_MS',
    ...simulated,
  },
  {
    name: 'housekeeping: a stored copy restores expired keys',
    file: replicator('durable/recovery'),
    search: 'if (hasRun && record',
    replacement: 'if (hasRun && !record && record',
    ...simulated,
  },
  {
    name: 'housekeeping: a new cluster discards stored keys that expire',
    file: replicator('housekeeping/housekeeping'),
    search: 'this.#run.has(run)',
    replacement: "run !== ''",
    ...tested,
  },
  {
    name: 'housekeeping: a leaving node keeps its rights',
    file: replicator('housekeeping/housekeeping'),
    search: 'this.#values.giveRightsTo(heir.uid)',
    replacement: 'void heir',
    ...tested,
  },
  {
    name: 'housekeeping: rights go to a member without a replicator',
    file: replicator('replicator'),
    search: '?.isNew === false',
    replacement: '?.isNew !== undefined',
    ...tested,
  },
  {
    name: 'housekeeping: a read after the handover is not reported',
    file: replicator('housekeeping/housekeeping'),
    search: 'if (!this.#isLeaving) return',
    replacement: 'if (entry.canExpire) return',
    ...tested,
  },
  {
    name: 'housekeeping: the last node stores no uses',
    file: replicator('housekeeping/housekeeping'),
    search: 'isLast ? this',
    replacement: '!isLast ? this',
    ...tested,
  },
  {
    name: 'housekeeping: tombstones age only within a process',
    file: replicator('housekeeping/housekeeping'),
    search: 'inheritStart(this.#env.wallMs() - ageMs)',
    replacement: 'inheritStart(Infinity)',
    ...tested,
  },
  {
    name: 'housekeeping: deleted names age only within a process',
    file: replicator('housekeeping/housekeeping'),
    search: 'Math.min(entry.changedAt, at)',
    replacement: 'Math.max(entry.changedAt, at)',
    ...tested,
  },
  {
    name: 'housekeeping: the author of a live element counts as inactive',
    file: replicator('housekeeping/pruning'),
    search: 'isActive ? Infinity :',
    replacement: 'isActive && !type ? Infinity :',
    ...tested,
  },
]
