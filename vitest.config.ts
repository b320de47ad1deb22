import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'

// Everything is tested from its sources: the scoped condition points each package at src/.
const fromSources = {
  resolve: { conditions: ['@troupe/source'] },
  ssr: { resolve: { conditions: ['@troupe/source'] } },
}

// Left to itself vitest keeps one core free, which is half of a machine with two.
const maxWorkers = availableParallelism()

export default defineConfig({
  ...fromSources,
  test: {
    reporters: [process.env['CI'] ? 'dot' : 'default', './scripts/lib/tally-reporter.ts'],
    projects: [
      {
        ...fromSources,
        test: {
          name: 'fast',
          include: ['{packages,apps}/*/src/**/*.test.ts', 'test/**/*.test.ts'],
          exclude: ['test/processes/**', 'test/simulation/**', '**/node_modules/**'],
          pool: 'threads',
          maxWorkers,
          // Files share the threads and the modules of those before them: loading these anew took longer
          // than most tests. Modules keep no state, and what else is shared is looked after.
          isolate: false,
          setupFiles: ['test/repo/same-world.ts'],
          // Ends what hangs. Time that counts is virtual, and a busy machine must not fail a test.
          testTimeout: 60_000,
          sequence: { groupOrder: 0 },
        },
      },
      {
        ...fromSources,
        test: {
          name: 'simulation',
          include: ['test/simulation/**/*.test.ts'],
          pool: 'threads',
          maxWorkers,
          isolate: false,
          setupFiles: ['test/repo/same-world.ts'],
          testTimeout: 120_000,
          sequence: { groupOrder: 1 },
        },
      },
      {
        // Real sockets and real processes. They wait more than they work, so two files at a time, however many
        // cores there are.
        ...fromSources,
        test: {
          name: 'processes',
          include: ['test/processes/**/*.test.ts'],
          globalSetup: ['scripts/lib/build-before-tests.mjs'],
          pool: 'forks',
          maxWorkers: 2,
          testTimeout: 120_000,
          hookTimeout: 60_000,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
})
