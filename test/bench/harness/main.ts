// Runs one suite: main.ts SUITE_FILE SUITE [--json | --markdown] [--quick] [--case NAME] [--against DIR]
// Started by scripts/bench.mjs, which checks the arguments. Each case runs in a process of its own,
// this file again with `--only NUMBER`: what the compiler learned from one does not slow down the next.
import { fork } from 'node:child_process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { BenchCase, Runner, Suite } from './bench-case.ts'
import { measure, type Measured } from './measure.ts'
import { jsonLine, markdown, table } from './report.ts'

const self = fileURLToPath(import.meta.url)
const args = process.argv.slice(2)
const [file = '', name = '', ...flags] = args
const quick = flags.includes('--quick')
const json = flags.includes('--json')
const format = json ? 'json' : flags.includes('--markdown') ? 'markdown' : 'table'
const only = valueOf('--only')
const wanted = valueOf('--case')

const { suite, run } = (await import(pathToFileURL(file).href)) as {
  readonly suite?: Suite
  readonly run?: Runner
}
const cases = suite?.({ quick, against: valueOf('--against') }) ?? []

// Whoever reads the lines may have enough of them (`| head`).
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  process.exit(error.code === 'EPIPE' ? 0 : 1)
})

if (run !== undefined) process.exitCode = await run({ quick, format, wanted })
else if (only === undefined) await runAll()
else await runOne(cases[Number(only)] as BenchCase)

async function runAll(): Promise<void> {
  const all: Measured[] = []
  const chosen = [...cases.keys()].filter((i) => wanted === undefined || cases[i]?.name === wanted)
  if (chosen.length === 0) {
    const names = cases.map((each) => each.name).join(', ')
    console.error(`bench: there is no case ${wanted} in ${name}; there are ${names}`)
    process.exitCode = 2
    return
  }
  for (const i of chosen) {
    const measured = await inProcess(i)
    if (measured === undefined) process.exitCode = 1
    else {
      if (json) console.log(jsonLine(name, measured))
      all.push(measured)
    }
  }
  if (!json) console.log(format === 'markdown' ? markdown(name, all) : table(name, all))
}

function inProcess(index: number): Promise<Measured | undefined> {
  return new Promise((resolve) => {
    let measured: Measured | undefined
    const execArgv = [...process.execArgv, ...(cases[index]?.nodeOptions ?? [])]
    fork(self, [...args, '--only', String(index)], { execArgv })
      .on('message', (message) => (measured = message as Measured))
      .on('exit', () => resolve(measured))
  })
}

async function runOne(benchCase: BenchCase): Promise<void> {
  try {
    const rounds = quick
      ? { rounds: 3, warmUps: 1 }
      : (benchCase.rounds ?? { rounds: 9, warmUps: 3 })
    const measured = await measure(benchCase, rounds)
    process.send?.(measured, () => process.exit())
  } catch (error) {
    console.error(`${name}, ${benchCase.name}:`, error)
    process.exit(1)
  }
}

function valueOf(flag: string): string | undefined {
  const at = flags.indexOf(flag)
  return at < 0 ? undefined : flags[at + 1]
}
