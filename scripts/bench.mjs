// npm run bench [-- SUITE... [--json | --markdown] [--list] [--quick] [--cpu-time] [--case NAME] [--against DIR]]
// npm run bench -- ad-soak [FLAGS]
// Without names: all suites, each in a process of its own. See test/bench/README.md.
import './lib/node-version.mjs'
import { readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { fromSources, root, runNode } from './lib/run.mjs'
import { build } from './lib/build.mjs'
import { setUp } from './setup.mjs'

const folder = join(root, 'test/bench')
const ENDING = '.bench.ts'
const known = readdirSync(folder)
  .filter((file) => file.endsWith(ENDING))
  .map((file) => file.slice(0, -ENDING.length))
  .sort()

// The soak run takes an hour and has its own flags, so it is not a suite.
const isSoak = process.argv[2] === 'ad-soak'
const { names, flags, problem } = isSoak ? {} : parse(process.argv.slice(2))
if (isSoak) {
  await setUp()
  await build()
  const soak = [join(folder, 'ad-soak.ts'), ...process.argv.slice(3)]
  process.exitCode = (await runNode([...fromSources, ...soak])).code
} else if (problem !== undefined) {
  console.error(`bench: ${problem}`)
  process.exitCode = 2
} else if (flags.list) {
  console.log(known.join('\n'))
} else {
  await setUp()
  await build()
  const passedOn = []
  for (const flag of ['json', 'markdown', 'quick', 'cpu-time'])
    if (flags[flag]) passedOn.push(`--${flag}`)
  if (flags.case !== undefined) passedOn.push('--case', flags.case)
  if (flags.against !== undefined) passedOn.push('--against', resolve(flags.against))
  for (const name of names.length > 0 ? names : known) {
    const main = [join(folder, 'harness/main.ts'), join(folder, name + ENDING), name]
    const { code } = await runNode([...fromSources, '--expose-gc', ...main, ...passedOn])
    if (code !== 0) process.exitCode ||= code === 2 ? 2 : 1
    if (code > 128) break
  }
}

function parse(args) {
  let parsed
  try {
    parsed = parseArgs({
      args,
      allowPositionals: true,
      options: {
        json: { type: 'boolean' },
        markdown: { type: 'boolean' },
        list: { type: 'boolean' },
        quick: { type: 'boolean' },
        'cpu-time': { type: 'boolean' },
        case: { type: 'string' },
        against: { type: 'string' },
      },
    })
  } catch (error) {
    const unknown = /'(-[^']*)'/.exec(error.message)?.[1]
    const there =
      'there are --json, --markdown, --list, --quick, --cpu-time, --against DIR and --case NAME'
    return {
      problem:
        error.code === 'ERR_PARSE_ARGS_UNKNOWN_OPTION'
          ? `unknown option ${unknown}; ${there}`
          : error.message,
    }
  }
  const { values: flags, positionals: names } = parsed
  const unknown = names.find((name) => !known.includes(name))
  if (unknown !== undefined) {
    return { problem: `there is no suite ${unknown}; there are ${known.join(', ')}` }
  }
  if (flags.case !== undefined && names.length !== 1) {
    return { problem: '--case needs one suite, as in: npm run bench -- local --case tell-1to1' }
  }
  return { names, flags }
}
