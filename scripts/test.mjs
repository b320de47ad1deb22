// npm test                         the quick suite
// npm test -w packages/crdt        the quick tests of one package or app
// npm run test:long                the long suite
// npm run test:compat              the comparison with the latest release, which it builds from git
// npm run test:system              installs, faults on a real network, and a simulated day of the ad server
// npm run test:tools               the tests of the project's scripts, benchmarks and acceptance runs
// npm test -- VITEST ARGUMENTS     the tests of any suite that the arguments select
// npm test -- --simulations        the simulations of the long suite, on the last build; `--without-simulations`: the rest
// --no-skips                       a skipped test fails, unless this host cannot run it
// The last line says `N passed, N failed`; the exit code is 1 when anything failed or nothing ran.
import './lib/node-version.mjs'
import { closingLine, runLongSuite, runSuite, runTests } from './lib/run-tests.mjs'
import { unexcused } from './lib/skips.mjs'
import { setUp } from './setup.mjs'

process.on('exit', (code) => {
  // Set-up ends the process by itself when it cannot do its work.
  if (code !== 0 && tally === undefined) console.log(closingLine({ passed: 0, failed: 1 }))
})
let tally
await setUp()
const SUITES = {
  '--long': 'long',
  '--simulations': 'background',
  '--compat': 'compat',
  '--system': 'system',
  '--tools': 'tools',
}
const flag = process.argv.find((arg) => Object.hasOwn(SUITES, arg))
const args = process.argv
  .slice(2)
  .filter((arg) => ![flag, '--no-skips', '--without-simulations'].includes(arg))
const runs = []
if (args.length > 0) runs.push(await runTests(args))
else if (flag === '--long')
  runs.push(...(await runLongSuite(!process.argv.includes('--without-simulations'))))
else runs.push(await runSuite(SUITES[flag] ?? 'quick'))
const sum = (name) => runs.reduce((total, run) => total + run[name], 0)
const missed = process.argv.includes('--no-skips')
  ? unexcused(runs.flatMap(({ skips }) => skips))
  : []
for (const test of missed)
  console.log(
    `FAIL  ${test}: skipped; install what it needs, or excuse it in scripts/lib/skips.mjs`,
  )
tally = {
  passed: sum('passed'),
  failed: sum('failed') + missed.length,
  skipped: sum('skipped') - missed.length,
}
console.log(closingLine(tally))
process.exitCode = tally.failed > 0 ? 1 : 0
