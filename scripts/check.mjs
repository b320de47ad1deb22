// npm run check [-- --without STEP[,STEP]]   everything that has to be right before a change lands:
// format, lint, types, unused code, lock file, API docs, tests, builds, packages. Runs all steps, then
// says which failed.
import './lib/node-version.mjs'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { root, runNode, tools } from './lib/run.mjs'
import { closingLine, runSuite } from './lib/run-tests.mjs'
import { runTurbo } from './lib/run-turbo.mjs'
import { setUp } from './setup.mjs'

const node = (...args) => runNode(args, { cwd: root, capture: true })
/** These read sources and nothing that another one writes: they run side by side. */
const reading = {
  format: () => node(tools.oxfmt, '--check'),
  lint: () => node(tools.oxlint, '--deny-warnings'),
  types: () => node(tools.tsc, '-b'),
  unused: () => node(tools.knip, '--no-progress'),
  lock: () => node(join(root, 'scripts/fix-lock.mjs'), '--check'),
  manifest: () => node(join(root, 'scripts/pack.mjs'), '--check'),
  docs: () => node(tools.typedoc, '--options', join(root, 'scripts/api-docs')),
}
const afterwards = {
  tests: async () => {
    const tally = await runSuite('quick')
    console.log(closingLine(tally))
    return { code: tally.failed, output: '' }
  },
  builds: () => runTurbo(['build']),
  packages: async () => {
    const names = readdirSync(join(root, 'packages'))
    const results = await Promise.all(
      names.map((name) => node(tools.publint, join(root, 'packages', name), '--strict')),
    )
    const bad = results.filter(({ code }) => code !== 0)
    return { code: bad.length, output: bad.map(({ output }) => output).join('') }
  },
}
const steps = { ...reading, ...afterwards }

const left = without(process.argv.slice(2))
await setUp()
const failed = []
await Promise.all(Object.keys(reading).map(run))
for (const name of Object.keys(afterwards)) await run(name)
console.log(failed.length === 0 ? 'check: all good' : `check: ${failed.join(', ')} failed`)
process.exitCode = failed.length === 0 ? 0 : 1

async function run(name) {
  if (left.has(name)) return
  const startedAt = performance.now()
  const { code, output } = await steps[name]()
  if (code !== 0) {
    failed.push(name)
    process.stdout.write(output)
  }
  console.log(
    `check: ${name} ${code === 0 ? 'ok' : 'FAILED'} (${seconds(performance.now() - startedAt)})`,
  )
}

function without(args) {
  if (args.length === 0) return new Set()
  const names = args[0] === '--without' && args.length === 2 ? args[1].split(',') : [args.join(' ')]
  const unknown = names.find((name) => steps[name] === undefined)
  if (unknown === undefined) return new Set(names)
  console.error(
    `check: '${unknown}' is not a step; use --without with one or more of ${Object.keys(steps).join(', ')}`,
  )
  process.exit(2)
}

function seconds(ms) {
  return `${(ms / 1000).toFixed(1)} s`
}
