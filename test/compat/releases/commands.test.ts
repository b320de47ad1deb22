import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { succeed } from '../../processes/support/troupe-command.ts'
import { RELEASE } from './releases.ts'
import { expectKept, type Side, bothSides } from './sides.ts'

const TROUPE = 'packages/troupe/bin/troupe.js'
const AD_SERVER = 'apps/ad-server/bin/troupe-ad-server.js'

/** What a script can rely on, according to a command's `--help`. */
async function helpOf({ checkout, project }: Side, command: string, ...args: string[]) {
  const text = await succeed(project, [
    process.execPath,
    join(checkout, command),
    ...args,
    '--help',
  ])
  const unwrapped = text.replaceAll(/\n {4,}/g, ' ')
  const rows = [...unwrapped.matchAll(/^ {2}((?:-\w, )?--[\w-]+)( <\S+| [A-Z]+\b)?(.*)/gm)]
  return {
    /** Such as `--port VALUE`. */
    flags: rows.flatMap(([, names = '', value]) =>
      names.split(', ').map((name) => (value ? `${name} VALUE` : name)),
    ),
    /** Such as `--port default 7070`, `--port env: TROUPE_PORT` and `--log-level "info"`, which is a choice. */
    details: rows.flatMap(([, names, , description = '']) =>
      (description.match(/env: \w+|default:? ("[^"]*"|\d+)|(?<=choices: .*)"\w+"/g) ?? []).map(
        (detail) => `${names} ${detail.replace('default:', 'default')}`,
      ),
    ),
    requiredArguments: /^Usage:.*/m.exec(text)?.[0].match(/<[\w-]+>/g)?.length ?? 0,
    subcommands: unwrapped.split('\nCommands:')[1]?.match(/(?<=^ {2})(?!help )[\w-]+/gm) ?? [],
  }
}

describe(`command-line compatibility with release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  /** Compares a command and all its subcommands. Returns what the release has in them. */
  async function compare(command: string, ...args: string[]): Promise<string[]> {
    const [before, now] = await Promise.all([
      helpOf(released, command, ...args),
      helpOf(current, command, ...args),
    ])
    const facts = (help: typeof before) => [...help.flags, ...help.details, ...help.subcommands]
    const name = [command, ...args].join(' ')
    expectKept(facts(before), facts(now), `flags or subcommands of ${name}`)
    expect(now.requiredArguments, `arguments of ${name}`).toBeLessThanOrEqual(
      before.requiredArguments,
    )
    const compared = facts(before).map((fact) => [...args, fact].join(' '))
    for (const subcommand of before.subcommands)
      compared.push(...(await compare(command, ...args, subcommand)))
    return compared
  }

  it("troupe --help still lists the release's subcommands, flags, environment variables, defaults and choices", async () => {
    expect(await compare(TROUPE)).toEqual(
      expect.arrayContaining([
        'start --port VALUE',
        'start --port default 7070',
        'start --store env: TROUPE_STORE',
        'dev --json',
      ]),
    )
  })

  it("troupe-ad-server --help still lists the release's flags, environment variables and defaults", async () => {
    expect(await compare(AD_SERVER)).toContain('--rate default 100')
    expect(await compare(AD_SERVER, 'node')).toContain('node --admin-token env: AD_ADMIN_TOKEN')
  })

  // This help is a fixed text, so it can name a flag that the parser has lost.
  it("troupe-ad-server still parses every flag that the release's help lists", async () => {
    const { flags } = await helpOf(released, AD_SERVER)
    const args = flags
      .filter((flag) => flag !== '--help')
      .flatMap((flag) => flag.replace('VALUE', '1').split(' '))
    expect((await helpOf(current, AD_SERVER, ...args)).flags).toContain('--rate VALUE')
  })
})
