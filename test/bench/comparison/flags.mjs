// The command line. README.md describes each flag.
import { parseArgs } from 'node:util'

export function refuse(problem) {
  console.error(`${problem}\nSee test/bench/comparison/README.md.`)
  process.exit(2)
}

function parse() {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }]
  const switches = { quick: flag, long: flag, json: flag, markdown: flag, list: flag }
  const options = {
    ...switches,
    sides: text,
    rounds: text,
    port: text,
    profile: text,
    against: text,
  }
  try {
    return parseArgs({ allowPositionals: true, options })
  } catch (error) {
    return refuse(error.message)
  }
}

export const { values: flags, positionals: askedCases } = parse()

function integer(name, least, most) {
  if (flags[name] === undefined) return undefined
  const value = Number(flags[name])
  if (Number.isInteger(value) && value >= least && value <= most) return value
  return refuse(`--${name} must be an integer from ${least} to ${most}, not "${flags[name]}".`)
}

export const askedRounds = integer('rounds', 1, 1_000)
/** PostgreSQL listens here. The sides take turns on the next 400 ports. */
export const firstPort = integer('port', 1_024, 65_135) ?? 25_000

export const size = (full, quick, long = full) => (flags.quick ? quick : flags.long ? long : full)
