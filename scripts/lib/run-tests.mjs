import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { root, runNode, tools } from './run.mjs'

/** Simulations allocate many short-lived objects, and take less CPU time with fewer collections. */
const YOUNG_GENERATION = ['--min-semi-space-size=64', '--max-semi-space-size=128']

/**
 * Short tests run much code only briefly, and V8's optimizing compiler takes a third of their CPU time. With these
 * flags it starts later, and does less.
 */
const LESS_OPTIMIZING = ['--no-turbo-inlining', '--invocation-count-for-turbofan=30000']

/**
 * One run of vitest with `args`, counted by our own reporter. A run that executed no test, or that
 * ended badly although every test passed, counts as one failure.
 */
export async function runTests(args, { nodeFlags = [], ...options } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-tally-'))
  const file = join(folder, 'tally.json')
  try {
    const env = { ...process.env, ...options.env, TROUPE_TALLY_FILE: file }
    const { code, output } = await runNode(
      [
        ...YOUNG_GENERATION,
        ...nodeFlags,
        tools.vitest,
        'run',
        '--config',
        join(root, 'vitest.config.ts'),
        ...args,
      ],
      {
        // In the folder of a package or app, as under `npm test -w`, vitest.config.ts selects only its tests.
        // Vitest does not look for that file in parent folders.
        cwd: ['packages', 'apps'].includes(relative(root, '..')) ? process.cwd() : root,
        ...options,
        env,
      },
    )
    const { passed, failed, skipped, skips } = tallyIn(file)
    const badEnd = failed === 0 && (code !== 0 || passed === 0)
    const note = badEnd
      ? `\nFAIL  vitest exited with code ${code} after ${passed} passed tests\n`
      : ''
    if (!options.capture) process.stdout.write(note)
    const ran = passed + failed
    return { passed, failed: badEnd ? 1 : failed, skipped, skips, ran, output: output + note }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** One of the suites of `test/repo/suites.ts`. Vitest takes a filter of tags only as a flag. */
export function runSuite(suite) {
  if (suite === 'quick')
    console.log('Tests with the tag `long` are skipped: `npm run test:long` runs them.')
  const filter = { quick: '!long', tagged: 'long' }[suite]
  return runTests(filter ? ['--tags-filter', filter] : [], {
    env: { TROUPE_SUITE: suite },
    nodeFlags: filter ? LESS_OPTIMIZING : [],
  })
}

/** `.ci/run` leaves out the simulations here, and runs them in the time that its other steps leave a core idle. */
export async function runLongSuite(hasSimulations) {
  const runs = [await runSuite('tagged'), await runSuite('long')]
  return hasSimulations ? [...runs, await runSuite('background')] : runs
}

export function closingLine({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`
}

function tallyIn(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'))
  } catch {
    return { passed: 0, failed: 0, skipped: 0, skips: [] }
  }
}
