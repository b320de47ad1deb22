import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/persistence/src/${file}.ts`
const actor = at('persistent-actor')
const states = ['test/persistence/durable-state.test']
const events = ['test/persistence/event-sourced.test']
const memory = ['test/persistence/memory-store.test']
const postgres = ['test/processes/postgres-store.test']
const lmdb = ['test/processes/persistence-lmdb-store.test']

/** What actors have in a store, and who may change it. */
export const persistenceMutants: readonly Mutant[] = [
  {
    name: 'a change is confirmed before it is stored',
    file: actor,
    search: '    let outcome: WriteOutcome\n',
    replacement: '    effect.afterwards?.(change.next)\n    let outcome: WriteOutcome\n',
    tests: states,
  },
  {
    name: 'after a write of which nothing was heard the actor goes on from what it knew',
    file: actor,
    search: '    this.#isCertain = false\n    let outcome',
    replacement: '    let outcome',
    tests: states,
  },
  {
    name: 'an owner that was replaced is started again by its supervision',
    file: actor,
    search: '    return Behaviors.stopped\n  }\n}\n',
    replacement: "    throw new Error('fenced')\n  }\n}\n",
    tests: states,
  },
  {
    name: 'an actor that was stopped while it wrote replies all the same',
    file: actor,
    search: '    if (this.#turn !== turn) return Behaviors.same\n    this.#isCertain =',
    replacement: '    this.#isCertain =',
    tests: states,
  },
  {
    name: 'a command that waited for a state that could not be loaded is lost',
    file: actor,
    search: '      else this.#putBack(turn.command)\n',
    replacement: '',
    tests: states,
  },
  {
    name: 'an actor is not found by its tags',
    file: actor,
    search: 'tags: tags?.(next) || []',
    replacement: 'tags: []',
    tests: states,
  },
  {
    name: 'a persistent actor hears no signals',
    file: actor,
    search: '    if (onSignal === undefined || this.#current === undefined) return',
    replacement: '    if (onSignal === undefined || this.#current !== undefined) return',
    tests: states,
  },
  {
    name: 'the time to wait for a state holds for every command after it',
    file: actor,
    search: '    void Promise.resolve().then(() => limitHandlers(this.#context, usualMs))\n',
    replacement: '    void usualMs\n',
    tests: states,
  },
  {
    name: 'a state has no longer time to be loaded than any command',
    file: actor,
    search: 'limitHandlers(this.#context, recoveryTimeoutMs)',
    replacement: 'limitHandlers(this.#context, Math.min(recoveryTimeoutMs, 1_000))',
    tests: states,
  },
  {
    name: 'the first command has as long as the loading of the state',
    file: actor,
    search: '    renewHandlerLimit(this.#context)\n',
    replacement: '',
    tests: states,
  },
  {
    name: 'all states are loaded at once',
    file: at('permits'),
    search: '    if (this.#taken < this.#max) this.#taken++\n',
    replacement: '    if (this.#taken < this.#max + 1e9) this.#taken++\n',
    tests: states,
  },
  {
    name: 'events of one page are all that is replayed',
    file: at('event-sourced'),
    search: '    if (page.length < PAGE) break\n',
    replacement: '    if (page.length <= PAGE) break\n',
    tests: events,
  },
  {
    name: 'a snapshot forgets events that should be kept',
    file: at('event-sourced'),
    search: 'Math.max(0, revision - eventsKept)',
    replacement: 'Math.max(0, revision - 0 * eventsKept)',
    tests: events,
  },
  {
    name: 'events that were forgotten while they were read are not missed',
    file: at('event-sourced'),
    search: '        if (now.revision !== revision) return this.recover(persistence)\n',
    replacement: '',
    tests: events,
  },
  {
    name: 'what an older release has written is taken as it is',
    file: at('codec'),
    search: 'upcasters.slice(version - 1)',
    replacement: 'upcasters.slice(version)',
    tests: ['packages/persistence/src/codec.test'],
  },
  {
    name: 'a store in memory lets an older owner write',
    file: at('memory-store'),
    search: '      if (write.epoch < entity.epoch) return',
    replacement: '      if (write.epoch < entity.epoch - 1e9) return',
    tests: memory,
  },
  {
    name: 'PostgreSQL lets an older owner write',
    file: at('postgres-tables'),
    search: ' and e.epoch <= w.epoch;',
    replacement: ';',
    tests: postgres,
  },
  {
    name: 'PostgreSQL makes its tables in all nodes at once',
    file: 'packages/actor/src/storage/postgres-schema.ts',
    search: 'pg_advisory_xact_lock',
    replacement: '',
    tests: postgres,
  },
  {
    name: 'LMDB lets an older owner write',
    file: at('lmdb-tables'),
    search: "    if (epoch < head.epoch) return { type: 'Fenced', epoch: head.epoch }\n",
    replacement: '',
    tests: lmdb,
  },
  {
    name: 'processes that open a file take it back to what it was',
    file: at('lmdb-tables'),
    search: 'gate.transactionSync(() => root.transactionSync(applyAll))',
    replacement: 'root.transactionSync(applyAll)',
    tests: lmdb,
  },
  {
    name: 'a pipelined read returns state that is not durable',
    file: actor,
    search: '      if (latest === undefined) return perform()\n',
    replacement: "      if (latest === undefined || effect.type === 'Reply') return perform()\n",
    tests: ['test/persistence/pipelining.test'],
  },
  {
    name: 'a late write of durable keys undoes a later one',
    file: 'packages/replicator/src/postgres-store.ts',
    search: ' and last_write < write_number',
    replacement: '',
    tests: ['test/processes/postgres-operations.test'],
  },
  {
    name: 'store check: only the first pages of an LMDB file are read',
    file: at('lmdb-store'),
    search: 'steps.next().done !== true',
    replacement: 'steps.return().done !== true',
    tests: ['test/processes/stored-files.test'],
  },
  {
    name: 'store check: other writers reuse the pages that it reads',
    file: at('lmdb-store'),
    search: 'snapshot: root.useReadTransaction()',
    replacement: 'snapshot: { done() {} }',
    tests: ['test/processes/stored-files.test'],
  },
  {
    name: 'store check: a long one makes calls time out',
    file: at('lmdb-store'),
    search: 'scansOnOpen = true',
    replacement: 'scansOnOpen = false',
    tests: ['test/processes/stored-files.test'],
  },
  {
    name: 'one failed batch opens the circuit',
    file: at('batcher'),
    search: 'return wasSeen === true',
    replacement: 'return false',
    tests: ['test/processes/postgres-operations.test'],
  },
  {
    name: 'entities share a class instance in their empty state',
    file: at('copy-of-empty'),
    search: 'if (!hasHiddenState(value))',
    replacement: 'if (false)',
    tests: ['test/persistence/user-values.test'],
  },
]
