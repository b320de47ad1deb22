import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runNode, tools } from './run.mjs'

/** Bad syntax, an unknown name, module, export or member, or a wrong number of arguments. */
const BROKEN =
  /error TS(1\d{3}|2304|2305|2307|2339|2551|2552|2554|2555|2662|2663|2724): (?!.* on type 'never')/

/**
 * The errors that keep a file of the work tree in `folder` from running as written. Other type errors do not
 * count: a mutant such as `if (false)` loses a narrowing or leaves a variable unused, and is still a real bug.
 */
export async function compileErrors(folder, file) {
  const config = join(folder, 'tsconfig.mutant.json')
  const compilerOptions = { noEmit: true, composite: false }
  writeFileSync(
    config,
    JSON.stringify({ extends: './tsconfig.base.json', compilerOptions, files: [file] }),
  )
  const { code, output } = await runNode([tools.tsc, '-p', config, '--pretty', 'false'], {
    cwd: folder,
    capture: true,
  })
  if (code !== 0 && !/\.ts\(\d+,\d+\): error TS/.test(output))
    throw new Error(`tsc could not check ${file}: ${output}`)
  return output.split('\n').filter((line) => BROKEN.test(line))
}
