import type { AcceptanceTest } from './acceptance-test.ts'

/** Tests that CI runs as well, with more in them. */
export const suites: readonly AcceptanceTest[] = [
  {
    name: 'split-brain-table',
    proves: 'At most one side survives any partition of up to seven members, with every strategy.',
    minutes: 10,
    files: ['src/downing/table'],
    env: (scale) => (scale < 1 ? {} : { TROUPE_EXHAUSTIVE: '1' }),
  },
  {
    name: 'crdt-laws',
    proves: 'Every CRDT satisfies its laws in 110,000 random histories of three replicas.',
    minutes: 20,
    files: ['test/crdt/laws', 'test/crdt/oracles'],
    env: (scale) => ({ TROUPE_LAW_RUNS: `${Math.max(100, 10_000 * scale)}` }),
  },
  {
    name: 'conservation',
    proves:
      'Each of 10,000,000 messages to actors that stop, restart, stash and drop is either processed or reported lost, once.',
    minutes: 2,
    files: ['test/actor/conservation'],
    env: (scale) => ({ TROUPE_CONSERVATION_TELLS: `${Math.max(100_000, 10_000_000 * scale)}` }),
  },
  {
    name: 'ask-races',
    proves: '1,000,000 asks whose reply races their timeout each settle once.',
    minutes: 1,
    files: ['test/actor/ask.test'],
    // Whole batches of 10,000.
    env: (scale) => ({ TROUPE_ASK_RACES: `${10_000 * Math.ceil(100 * scale)}` }),
  },
  {
    name: 'durable-keys',
    proves:
      '200 process kills lose none of 120,000 acknowledged writes, and 100 full disks cause no crash or false acknowledgement.',
    minutes: 15,
    files: ['test/processes/stores/durable-keys'],
    env: (scale) => ({
      TROUPE_KILLS: `${Math.ceil(200 * scale)}`,
      TROUPE_DISK_FILLS: `${Math.ceil(100 * scale)}`,
    }),
  },
  {
    name: 'partitions',
    proves:
      'Three nodes on PostgreSQL, and on a folder, keep every write, removal and reset of both sides through 20 partitions of 5 to 60 s.',
    minutes: 22,
    files: ['test/processes/stores/evicted-writes'],
    env: (scale) => ({ TROUPE_PARTITIONS: `${Math.ceil(20 * scale)}` }),
  },
  {
    name: 'persistent-state',
    proves:
      'Persistent actors lose none of 120,000 confirmed changes in 200 process kills, and survive 100 full disks without loss.',
    minutes: 15,
    files: ['test/processes/stores/persistent-state'],
    env: (scale) => ({
      TROUPE_KILLS: `${Math.ceil(200 * scale)}`,
      TROUPE_DISK_FILLS: `${Math.ceil(100 * scale)}`,
    }),
  },
  {
    name: 'newcomer',
    proves: 'A node that joins four others receives their 100,000 keys within a minute.',
    minutes: 4,
    files: ['test/simulation/replicator-scale'],
    env: (scale) => ({ TROUPE_REPLICATED_KEYS: `${Math.max(1_000, 100_000 * scale)}` }),
  },
  {
    name: 'hostile-input',
    proves: 'The cluster port correctly rejects invalid input from unauthenticated peers.',
    minutes: 2,
    files: ['test/processes/cluster/hostile.test', 'test/processes/cluster/links.test'],
  },
  {
    name: 'hostile-frames',
    proves: 'Nodes survive 1,000,000 fuzzed frames from an authenticated peer.',
    minutes: 5,
    files: ['test/cluster/hostile-frames'],
    env: (scale) => ({ TROUPE_FUZZ_FRAMES: `${Math.max(10_000, 1_000_000 * scale)}` }),
  },
  {
    name: 'authentication',
    proves:
      'Missing, wrong, replayed, reflected or foreign credentials open no link, with or without TLS.',
    minutes: 1,
    files: ['test/processes/cluster/hostile-secrets', 'test/processes/cluster/hostile-tls'],
  },
]
