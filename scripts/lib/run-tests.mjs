import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build } from './build.mjs'
import { root, runNode, tools } from './run.mjs'

/** Simulations allocate many short-lived objects, and take less CPU time with fewer collections. */
const YOUNG_GENERATION = ['--min-semi-space-size=64', '--max-semi-space-size=128']

/**
 * One run of vitest with `args`, counted by our own reporter. A run that executed no test, or that
 * ended badly although every test passed, counts as one failure.
 */
export async function runTests(args, options = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-tally-'))
  const file = join(folder, 'tally.json')
  try {
    const env = { ...process.env, ...options.env, TROUPE_TALLY_FILE: file }
    const { code, output } = await runNode([...YOUNG_GENERATION, tools.vitest, 'run', ...args], {
      cwd: root,
      ...options,
      env,
    })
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
  const filter = { quick: '!long', host: '!long', tagged: 'long' }[suite]
  return runTests(filter ? ['--tags-filter', filter] : [], { env: { TROUPE_SUITE: suite } })
}

/**
 * Tests on real time leave the cores idle while they wait, and more of them at once would disturb each other.
 * With fewer seeds, the simulations use that idle time, and their output follows that of the other tests.
 * With all seeds, that time is too short for their timeouts, so they run afterwards.
 */
export async function runLongSuite() {
  // Two runs of vitest must not compile at once.
  await build()
  const env = { TROUPE_SUITE: 'background' }
  if (process.env.TROUPE_FEWER_SEEDS !== '1')
    return [await runSuite('tagged'), await runSuite('long'), await runSuite('background')]
  const background = runTests([], { env, capture: true, isBackground: true })
  const runs = [await runSuite('tagged'), await runSuite('long')]
  console.log('The simulations, which ran in the background:')
  const simulations = await background
  process.stdout.write(simulations.output)
  return [...runs, simulations]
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
