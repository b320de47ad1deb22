/** `troupe types` checks what no sample shows: items, unions, rows without a sample, arguments and results. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { TroupeError } from '../../errors.ts'
import { compileAndLoad } from '../../loader/load-app.ts'
import { printable } from '../../terminal.ts'
import { compare, type Problem, shellWord } from './compare.ts'
import { compilerFor } from './compiler.ts'
import { tableOf } from './extract.ts'
import { formatTable, parseTable } from './table.ts'

const FILE = 'troupe.types.json'

export async function types(
  file: string,
  { accept = [] }: { readonly accept?: readonly string[] },
): Promise<void> {
  let exitCode = 1
  // The app's code might exit while it loads, which must not look like success.
  process.prependListener('exit', () => void (process.exitCode = exitCode))
  const [entry, path] = [resolve(file), join(dirname(file), FILE)]
  const before = existsSync(path)
    ? parseTable(new TextDecoder().decode(readFileSync(path)), path)
    : undefined
  checkCommitted(path, before !== undefined)
  const ts = await compilerFor(entry)
  const app = await compileAndLoad(file)
  const { problems, next } = compare(before ?? new Map(), tableOf(ts, entry, app), app)
  const open = problems.filter(
    (problem) => !accept.some((each) => `${problem.path}.`.startsWith(`${each}.`)),
  )
  const text = formatTable(next)
  let lines = [`The types fit ${path}.`]
  if (open.length > 0)
    lines = [...open.map((each) => `${each.path} ${each.text}`), '', acceptAdvice(file, problems)]
  else if (before === undefined || text !== formatTable(before)) {
    writeFileSync(path, text)
    lines = [
      before
        ? `The types fit. Updated ${path}; commit it.`
        : `Created ${path}; commit it. There was nothing to compare yet.`,
    ]
  }
  exitCode = open.length > 0 ? 1 : 0
  // Exit explicitly: the app may have left handles open.
  process.stdout.write(`${lines.map(printable).join('\n')}\n`, () => process.exit())
}

/** Throws in CI if the repository lacks the file, because every run would then be the first, and pass. */
function checkCommitted(path: string, exists: boolean): void {
  if (/^(|0|false)$/i.test(process.env['CI'] ?? '')) return
  const options = { cwd: dirname(path), encoding: 'utf8', timeout: 30_000 } as const
  const { status, stdout } = spawnSync('git', ['ls-files', FILE], options)
  if (status !== 0 || (exists && stdout !== '')) return
  const message = `${path} is not committed, so CI has nothing to compare. Run troupe types on your machine, and commit that file`
  throw new TroupeError('INVALID_SETTING', message)
}

/** Lists the accepted problems too, because a run that fails stores nothing. */
function acceptAdvice(file: string, problems: readonly Problem[]): string {
  const words = [
    ...(file === 'app.ts' ? [] : [file]),
    '--accept',
    ...new Set(problems.map(({ path }) => path)),
  ]
  return `If the code handles these changes, or the old types were never deployed, run: troupe types ${words.map(shellWord).join(' ')}`
}
