// Runs one workload on Troupe and on its alternatives; see README.md. Only one side runs at a time.
import { availableParallelism } from 'node:os'
import { cases, check } from './cases.mjs'
import { askedCases, askedRounds, flags, refuse, size } from './flags.mjs'
import { drive, until } from './load.mjs'
import { markdownReport, textReport } from './report.mjs'
import { sides } from './sides.mjs'
import { Stage } from './stage.mjs'
import { summarize } from './summary.mjs'
import { Missing, PEERS, prepare } from './workspace.mjs'

const LIMIT_MS = 30 * 60_000

function choose(table, names) {
  const unknown = names.find((name) => !Object.hasOwn(table, name))
  if (unknown !== undefined) refuse(`"${unknown}" is not one of: ${Object.keys(table).join(', ')}`)
  return Object.keys(table).filter((name) =>
    names.length > 0 ? names.includes(name) : !table[name].isExtra,
  )
}

if (flags.list) {
  for (const [name, { about }] of Object.entries(cases)) console.log(name.padEnd(12), about)
  console.log(`sides: ${Object.keys(sides).join(', ')}`)
  process.exit()
}
const [caseNames, sideNames] = [
  choose(cases, askedCases),
  choose(sides, flags.sides?.split(',') ?? []),
]
/** By case and side, the figures or the error of each round. */
const results = Object.fromEntries(caseNames.map((name) => [name, {}]))

async function start(name, stage) {
  const side = {
    ...(await sides[name].start(stage)),
    stage,
    ledger: new Map(),
    unchecked: new Set(),
    credits: 0,
  }
  await until(stage, () => drive(side, { count: 1 }, (call) => call('account', 'start', 'add', 1)))
  return Object.assign(side, {
    startFigures: { ms: performance.now() - stage.startedAt, megabytes: stage.megabytes },
  })
}

/** Runs cases on one side. After a failure the side restarts. */
async function visit(name, names, round) {
  const { only = names } = sides[name]
  let stage, side, group
  for (const each of names.filter((each) => only.includes(each) || each === 'fsync')) {
    const rounds = (results[each][name] ??= [])
    if (rounds.some(({ error, skipped }) => error || skipped)) continue
    try {
      if (side === undefined || group !== cases[each].group) {
        await stage?.stop()
        group = cases[each].group
        side = await start(name, (stage = new Stage(name)))
      }
      const figures = await cases[each].run(side)
      await check(side)
      rounds[round] = figures
    } catch (error) {
      side = undefined
      rounds[round] = {
        [error instanceof Missing ? 'skipped' : 'error']: error.message.split('\n')[0],
      }
      if (error instanceof Missing) continue
      console.error(
        `${name}, ${each}: ${error.message}\n${stage.children.length > 0 ? stage.log : ''}`,
      )
      process.exitCode = 1
    }
  }
  await stage?.stop()
}

prepare()
const begin = performance.now()
const isDefault = askedRounds === undefined && !flags.long
const single = caseNames.filter((name) => isDefault && cases[name].isSlow)
const repeated = caseNames.filter((name) => !single.includes(name))
for (const name of sideNames) await visit(name, single, 0)
let rounds = 0
while (rounds < (askedRounds ?? size(3, 1))) {
  const before = performance.now()
  for (const name of rounds % 2 === 0 ? sideNames : sideNames.toReversed())
    await visit(name, repeated, rounds)
  const now = performance.now()
  console.error(`round ${++rounds} done after ${Math.round((now - begin) / 1000)} s`)
  // The default run leaves out a round that would not end in time.
  if (isDefault && now - begin + 1.05 * (now - before) > LIMIT_MS) break
}

const run = {
  node: process.versions.node,
  cores: availableParallelism(),
  rounds,
  seconds: Math.round((performance.now() - begin) / 1000),
  isQuick: flags.quick === true,
  peers: PEERS,
}
const summary = summarize(results, sideNames)
const report = (flags.markdown ? markdownReport : textReport)(run, summary)
if (flags.json) {
  for (const line of [run, ...summary.lines, ...summary.pairs]) console.log(JSON.stringify(line))
  console.error(report)
} else console.log(report)
