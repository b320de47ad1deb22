import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesIn, root } from './repository.ts'

/** Replaces every program with a function that writes its arguments to descriptor 3, so that no command runs. */
const STUBS = `PATH=/nonexistent
record() { echo "$(printf '[%s]' "$@")" >&3; }
command_not_found_handle() { record "$@"; }
command_not_found_handler() { record "$@"; }
function node_modules/.bin/troupe { record troupe "$@"; }
function cd { record cd "$@"; }
function kill { record kill "$@"; }
[ -z "$ZSH_VERSION" ] || disable -r export
function export { record export "$@"; }
`

function run(block: string, shell: string, ...flags: string[]) {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-paste-'))
  try {
    mkdirSync(join(cwd, 'deploy'))
    // In its own session, an interactive shell cannot take over the terminal of the test run.
    const { output } = spawnSync('setsid', [shell, ...flags], {
      cwd,
      env: { PATH: process.env['PATH'], HOME: cwd },
      input: `${STUBS}${block}\nwait\n`,
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
      encoding: 'utf8',
      timeout: 30_000,
      killSignal: 'SIGKILL',
    })
    // The commands of a pipeline run in any order.
    return { commands: output[3]!.split('\n').filter(Boolean).toSorted(), errors: output[2] }
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

/** At both prompts, the block must run the commands that it runs as a bash script. */
function expectToPaste(block: string) {
  const { commands, errors } = run(block, 'bash', '--norc')
  expect(errors, `Correct the syntax of this block:\n${block}`).toBe('')
  expect(commands, `This block runs no command; mark it as text:\n${block}`).not.toEqual([])
  expect(
    run(block, 'bash', '--norc', '-i').commands,
    `This block differs when pasted into bash. Put each ! in single quotes:\n${block}`,
  ).toEqual(commands)
  expect(
    run(block, 'zsh', '-f', '-i').commands,
    `This block differs when pasted into zsh. Remove its comments, and quote each ?, * and [:\n${block}`,
  ).toEqual(commands)
}

const hasZsh = spawnSync('setsid', ['zsh', '--version']).status === 0

describe.skipIf(!hasZsh)('shell code blocks', () => {
  it('in the Markdown pages run the same commands when pasted into bash or zsh as in a bash script', () => {
    const blocks = pages().flatMap((page) =>
      Array.from(
        readFileSync(page, 'utf8').matchAll(
          /^ *```(?:sh|bash|zsh|shell|console)\b.*\n([^]*?)^ *```/gm,
        ),
        ([, block]) => block!,
      ),
    )
    expect(blocks.length).toBeGreaterThan(30)
    for (const block of blocks) expectToPaste(block)
  })

  it.each([
    ['npm start # a comment', 'into zsh'],
    ['# a comment\nnpm start', 'into zsh'],
    ['curl localhost/ads?site=news', 'into zsh'],
    ['npx troupe call order 1 add [500]', 'into zsh'],
    ['npx troupe tell "hello!there"', 'into bash'],
    ['npx troupe init <dir>', 'syntax error'],
  ])(
    'are rejected by the paste check if they would break when pasted into bash or zsh: %j',
    (block, problem) => {
      expect(() => expectToPaste(block)).toThrow(problem)
    },
  )
})

function pages(): string[] {
  return [
    ...readdirSync(root).map((name) => join(root, name)),
    ...['docs', 'examples', 'packages', 'apps', 'test'].flatMap((name) =>
      filesIn(join(root, name)),
    ),
  ].filter((path) => path.endsWith('.md'))
}
