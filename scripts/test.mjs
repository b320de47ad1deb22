// npm test                         the quick suite
// npm run test:long                the long suite
// npm test -- VITEST ARGUMENTS     the tests of either suite that the arguments select
// The last line says `N passed, N failed`; the exit code is 1 when anything failed or nothing ran.
import './lib/node-version.mjs'
import { closingLine, runTests } from './lib/run-tests.mjs'
import { setUp } from './setup.mjs'

process.on('exit', (code) => {
  // Set-up ends the process by itself when it cannot do its work.
  if (code !== 0 && tally === undefined) console.log(closingLine({ passed: 0, failed: 1 }))
})
let tally
await setUp()
const args = process.argv.slice(2).filter((arg) => arg !== '--long')
const suite = process.argv.includes('--long') ? 'long' : args.length === 0 ? 'quick' : 'all'
tally = await runTests(args, { env: { TROUPE_SUITE: suite } })
console.log(closingLine(tally))
process.exitCode = tally.failed > 0 ? 1 : 0
