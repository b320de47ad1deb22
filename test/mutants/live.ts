import type { Mutant } from './mutant.ts'

const SIMULATION = {
  tests: ['test/simulation/app-live.test'],
  simulation: 'under faults, WebSocket clients see only data that is committed, current and',
}
const FEED = { tests: ['packages/troupe/src/entity/subscriptions/feed.test'] }
const SESSIONS = { tests: ['test/troupe/app/live-sessions.test'] }

function mutant(
  name: string,
  file: string,
  search: string,
  replacement = '',
  killer: Pick<Mutant, 'tests' | 'simulation'> = SIMULATION,
): Mutant {
  return {
    name: `live: ${name}`,
    file: `packages/troupe/src/${file}.ts`,
    search,
    replacement,
    ...killer,
  }
}

/** Each removes one fence of queries, subscriptions, access rules or sessions. */
export const liveMutants: readonly Mutant[] = [
  mutant(
    'a query needs no lease',
    'entity/subscriptions/queries',
    "if (environment.cluster.isFenced) return busy('the node has no lease')",
  ),
  mutant(
    'a first result needs no lease',
    'entity/subscriptions/publisher',
    'environment.cluster.isFenced ? undefined : entity?.committed',
    'entity?.committed',
  ),
  mutant(
    'a query reads the state in memory',
    'entity/subscriptions/queries',
    'reader.evaluate(use, committed.state)',
    'reader.evaluate(use, entity.record.state)',
  ),
  mutant(
    'a watch reads the state in memory',
    'entity/subscriptions/publisher',
    'reader.evaluate(member, committed.state)',
    'reader.evaluate(member, this.#host.loaded?.record.state)',
  ),
  mutant(
    'a query does not wait after a write of unknown outcome',
    'entity/stored-entity',
    '    this.#isFencing = true\n',
    '',
    SESSIONS,
  ),
  mutant(
    'a new subscriber passes no rule',
    'entity/subscriptions/publisher',
    'if (!reader.allows(member, committed.state)) return this.#refuse(member)',
  ),
  mutant(
    'a later call in the same write hides a revocation',
    'entity/transaction',
    'if (state !== before) owner.publisher?.changed(entity)',
  ),
  mutant(
    'a durable revocation ends no subscription',
    'entity/subscriptions/publisher',
    'if (failure === undefined) return this.#refuse(member)',
    'if (failure === undefined) return',
  ),
  mutant(
    'a page passes no rule',
    'entity/data/stream-reader',
    'if (as !== undefined) {',
    'if (as === null) {',
  ),
  mutant(
    'a page goes beyond the state on which its rule has run',
    'entity/data/stream-reader',
    'before = Math.min(before ?? Infinity, end.last + 1)',
    '',
    { tests: ['test/troupe/app/stream-access.test'] },
  ),
  mutant(
    'a tail overtakes a revocation',
    'entity/subscriptions/feed',
    'source !== undefined && this.#ended.length === 0',
    'source !== undefined',
    FEED,
  ),
  mutant(
    'a node overlooks a lost request',
    'entity/subscriptions/upstream',
    'if (isSilent || (',
    'if ((',
    FEED,
  ),
  mutant(
    'a node overlooks a lost update',
    'entity/subscriptions/upstream',
    'update.number !== this.#received + 1',
    'update.number <= this.#received',
    FEED,
  ),
  mutant(
    'a follower goes on in a recreated stream',
    'entity/subscriptions/subscriptions',
    'const era = this.#era ?? end.era',
    'const { era } = end',
  ),
  mutant(
    'a follower resumes without its era',
    'client/live-client',
    'event.entries.length, era: event.era }',
    'event.entries.length }',
  ),
  mutant(
    'a follower resumes before its last entries',
    'client/live-client',
    'after: seq + event.entries.length,',
    'after: seq,',
  ),
  mutant('users share their call ids', 'node/attempt', "(request.user?.scope ?? '') + "),
  mutant(
    'a watcher gets the result of another caller',
    'entity/subscriptions/publisher',
    '!evaluation.readsCaller && ',
  ),
  mutant(
    'a user stays in the list of watchers',
    'entity/subscriptions/presence',
    'if (own?.size === 0) this.#byId.delete(id)',
    '',
    { tests: ['packages/troupe/src/entity/subscriptions/presence.test'] },
  ),
  mutant(
    'a session goes on for a changed caller',
    'server/live/session',
    'else if (user !== this.#user)',
    'else if (user === null)',
    SESSIONS,
  ),
  mutant(
    'a large result is sent once for each watcher',
    'entity/subscriptions/feed',
    ' && !(isShared && count < SHARING_MAX)',
    '',
    FEED,
  ),
  mutant(
    'pages that wait for a client are not counted',
    'server/live/session',
    'hold: (bytes) => this.#hold(bytes)',
    'hold: () => this.#hold(0)',
    SESSIONS,
  ),
]
