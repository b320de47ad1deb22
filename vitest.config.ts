import { readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { isLong } from './test/repo/long-suite.ts'

// Everything is tested from its sources: the scoped condition points each package at src/.
const fromSources = {
  resolve: { conditions: ['@troupe/source'] },
  ssr: { resolve: { conditions: ['@troupe/source'] } },
}

// Left to itself vitest keeps one core free, which is half of a machine with two.
const maxWorkers = availableParallelism()

// Runs inside of a test, such as those of an acceptance run, select their own files.
const suite = process.env['TROUPE_SUITE']
delete process.env['TROUPE_SUITE']

/** The test files in `folders` that belong to the chosen suite. */
function testsIn(folders: readonly string[]): string[] {
  return folders
    .flatMap((folder) =>
      readdirSync(new URL(folder, import.meta.url), { recursive: true, encoding: 'utf8' }).map(
        (file) => `${folder}/${file.replaceAll('\\', '/')}`,
      ),
    )
    .filter((file) => file.endsWith('.test.ts') && suite !== (isLong(file) ? 'quick' : 'long'))
}

const sources = ['packages', 'apps'].flatMap((parent) =>
  readdirSync(new URL(parent, import.meta.url)).map((name) => `${parent}/${name}/src`),
)

export default defineConfig({
  ...fromSources,
  test: {
    reporters: [
      ...(process.env['CI'] ? ['dot', './scripts/lib/slowest-reporter.ts'] : ['default']),
      './scripts/lib/tally-reporter.ts',
    ],
    // Many tests make reminders, sends and tasks fail on purpose.
    onConsoleLog: (text) => !text.startsWith('Unexpected error in the test app'),
    projects: [
      {
        ...fromSources,
        test: {
          name: 'fast',
          include: testsIn([...sources, 'test']),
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
          include: testsIn(['test/simulation']),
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
          include: testsIn(['test/processes', 'examples']),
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
