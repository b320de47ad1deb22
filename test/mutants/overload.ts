import type { Mutant } from './mutant.ts'

const BUDGET = 'test/troupe/app/overload.test'
const NESTED = 'test/troupe/app/nested-shedding.test'
const OUTCOMES = 'test/troupe/app/expiring-outcomes.test'
const SIMULATION = 'test/simulation/app-overload'

function mutant(
  name: string,
  file: string,
  search: string,
  replacement: string,
  test = BUDGET,
): Mutant {
  const base = {
    name: `overload: ${name}`,
    file: `packages/troupe/src/${file}.ts`,
    search,
    replacement,
    tests: [test],
  }
  return test === SIMULATION
    ? {
        ...base,
        simulation: 'under bursts and faults, an overloaded app applies each confirmed call once',
      }
    : base
}

/** A refused call is not applied, and a node sheds only what it has to. */
export const overloadMutants: readonly Mutant[] = [
  mutant(
    'a socket client forgets the attempt that is in doubt',
    'client/socket-client',
    'else if (!call.isInDoubt) call.end(error)',
    'else call.end(error)',
    SIMULATION,
  ),
  mutant(
    'a call is refused after an attempt with an unknown outcome',
    'entity/caller',
    'isShed && call.attempts === earlierAttempts + 1',
    'isShed',
    SIMULATION,
  ),
  mutant(
    'a dropped call runs all the same',
    'entity/entity-actor',
    "dropBefore('Run', arrival)\n    if (dropped !== undefined) return this.#refuse(arrival, dropped)",
    "dropBefore('Run', arrival)\n    if (dropped !== undefined) arrival.call.replyTo.tell(dropped)",
    SIMULATION,
  ),
  mutant(
    'a call of the node itself is refused',
    'node/running-node',
    'call.isRefusable\n',
    'true\n',
  ),
  mutant(
    'one burst is a standing backlog',
    'entity/backlog',
    ' && now - this.#lastArrivalAt < STANDING_MS',
    '',
  ),
  mutant(
    'an entity with a watcher is passivated',
    'entity/entity-actor',
    '      this.hasWork ||\n',
    '',
  ),
  mutant(
    "a user's call overtakes the one whose schema runs",
    'entity/schema-lanes',
    'lane === undefined || lane[0] === arrival',
    'lane === undefined || lane.length > 0',
  ),
  mutant(
    'a call that only waits is repeated',
    'entity/caller',
    'held.has(call.sequence)',
    '!held.has(call.sequence)',
  ),
  mutant(
    'the due index is never scanned in full again',
    'entity/work/scheduler',
    'timers.elapsed() + FULL_SCAN_MS',
    'Infinity',
  ),
  mutant('a hang-up drops a call from a steady queue', 'entity/shedder', 'own.isGrowing &&', ''),
  mutant('a queue never counts as growing', 'entity/backlog', '>= GROWING_PERIODS', '< 0'),
  mutant(
    'a stalled entity takes the share of its type',
    'entity/work/delivery-limit',
    'type.bytes + (type.targets.get(batch.id) ?? 0)',
    'type.bytes',
  ),
  mutant('a postponed send is forgotten', 'record/work/outbox', 'this.#offer(queue, dueAt)', ''),
  mutant(
    'a run is refused after it has changed another entity',
    'entity/transaction',
    'this.#changedTargets?.length === (isQuery ? 0 : 1)',
    'true',
    NESTED,
  ),
  mutant(
    'a change during a nested call does not prevent its refusal',
    'entity/transaction',
    'if (!mayEnd()) return undefined',
    '',
    NESTED,
  ),
  mutant(
    'a refused run can go on calling',
    'entity/transaction',
    'this.end(NESTED_SHED)',
    '',
    NESTED,
  ),
  mutant(
    'a nested call that has to run is shed again',
    'entity/caller',
    'call.expiresAt = undefined',
    'void 0',
    NESTED,
  ),
  mutant(
    'the run after a kept failure skips its nested calls',
    'entity/transaction',
    "this.#cause.failureEndedAt ?? ''",
    "''",
    OUTCOMES,
  ),
  mutant(
    'each repeat prolongs a kept failure',
    'record/history/call-history',
    '!isKeptFailure(receipt) &&',
    '',
    OUTCOMES,
  ),
]
