import type { Mutant } from './mutant.ts'

const BUDGET = 'test/troupe/app/overload.test'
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
  return test === SIMULATION ? { ...base, simulation: 'with a tiny budget' } : base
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
    'held.has(sequence)',
    '!held.has(sequence)',
  ),
  mutant(
    'the due index is never scanned in full again',
    'entity/work/scheduler',
    'timers.elapsed() + FULL_SCAN_MS',
    'Infinity',
  ),
]
