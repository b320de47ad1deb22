import type { Mutant } from './mutant.ts'

const SIMULATION = {
  tests: ['test/simulation/app-users.test'],
  simulation: 'each request runs as the user that started it, and no two',
}
const CLIENT = { tests: ['test/troupe/app/socket-client.test'] }
const BANK = {
  tests: ['test/simulation/app-bank.test'],
  simulation: 'a bank app conserves money',
}
const IDS = { tests: ['test/troupe/app/call-ids.test'] }

function mutant(
  name: string,
  file: string,
  search: string,
  replacement: string,
  killer: Pick<Mutant, 'tests' | 'simulation'> = SIMULATION,
): Mutant {
  return {
    name: `users: ${name}`,
    file: `packages/troupe/src/${file}.ts`,
    search,
    replacement,
    ...killer,
  }
}

/** Each removes one rule for changing users, call ids or slow links. */
export const userMutants: readonly Mutant[] = [
  mutant(
    'a call does not wait for the check of its token',
    'client/socket-client',
    '!this.#areConnected(call.identities) ||',
    '',
  ),
  mutant(
    'an earlier token passes for that of the connection',
    'client/socket-client',
    'of this.#calls) this.#needsCheck(identities)',
    'of [...this.#calls, ...this.#subscriptions.values()]) for (const each of identities) each.user ??= user',
  ),
  mutant(
    'a subscription resumes under the current token',
    'client/socket-client',
    'if (request.identities) begin(request.identities)',
    'if (false) {}',
  ),
  mutant(
    'a token is read only for requests',
    'client/socket-client',
    "if (typeof this.#options.token === 'function') this.#poll()",
    '',
    CLIENT,
  ),
  mutant(
    'a call that waited for the next fetch runs as the next user',
    'client/identities',
    'use([earlier, ...next])',
    'use(next)',
    CLIENT,
  ),
  mutant(
    'a call that began during a fetch takes its token',
    'client/identities',
    'return void this.#late.push(use)',
    'return void this.#served.push(use)',
  ),
  mutant(
    'a failed fetch leaves the connection open',
    'client/identities',
    'this.#fetchFailed(cause)',
    '',
  ),
  mutant(
    'a call is repeated after any sleep',
    'client/socket-client',
    'Math.min(nodeNow + leftMs, latestDeadline)',
    'nodeNow + leftMs',
    CLIENT,
  ),
  mutant(
    "a sleep does not renew the node's time",
    'client/node-clock',
    '> JUMP_MS',
    '> Infinity',
    CLIENT,
  ),
  mutant(
    'a subscription keeps the caller of a replaced token',
    'server/live/session',
    'if (encoded !== this.#user) this.#user = MIXED',
    '',
    CLIENT,
  ),
  mutant(
    'a part ends within a surrogate pair',
    'server/live/downlink',
    '> 0xffff) end++',
    '> Infinity) end++',
  ),
  mutant(
    'results do not wait for confirmations',
    'server/live/downlink',
    'this.#unconfirmed < WINDOW_MIN',
    'true',
    CLIENT,
  ),
  mutant(
    'a node is silent during an upload',
    'server/live/session',
    'this.#partialBytes > 0 && now',
    'false && now',
    CLIENT,
  ),
  mutant(
    'a reader without a position needs the oldest entry',
    'entity/data/stream-reader',
    'request.after === undefined && first',
    'false && first',
    { tests: ['test/troupe/app/data.test'] },
  ),
  mutant(
    'a used call id is forgotten after minutes',
    'record/history/conclusion',
    'isApplied && reach !== undefined',
    'false as boolean && reach !== undefined',
  ),
  mutant(
    "a nested call forgets that its id is a user's",
    'entity/transaction',
    'isForUser: this.#cause.isForUser,',
    '',
    IDS,
  ),
  mutant(
    'a change two calls away goes unnoticed',
    'entity/caller',
    ' && !reply.hasNestedChange',
    '',
    IDS,
  ),
  mutant(
    'nested receipts outlive that of their call',
    'record/history/conclusion',
    '? NESTED_MARGIN_MS : 0',
    '? 0 : 0',
    IDS,
  ),
  mutant(
    'a key forgets a result that changed nothing',
    'record/history/call-history',
    'hasChanged || this.#isFirstResult(call, reply, now)',
    'hasChanged',
    BANK,
  ),
  mutant(
    'a key forgets the refusal of a refunded call',
    'record/history/conclusion',
    'reach.keepsFailures ?? (',
    'reach.keepsFailures === true && (',
    BANK,
  ),
  mutant(
    'a retry gets other UUIDs',
    'entity/transaction',
    'this.#uuidCount++',
    'this.#newId()',
    BANK,
  ),
]
