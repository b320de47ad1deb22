/** Builds the command that reruns the test with these environment variables. */
export type ReplayCommand = (variables: Readonly<Record<string, number | string>>) => string

/** Identifies one Vitest test. */
interface Selection {
  readonly file: string | undefined
  readonly pattern: string
}

/** Builds a rerun command, or a generic hint without `test`. Adds a PowerShell variant where that may be the shell. */
export function replayCommand(variables: Parameters<ReplayCommand>[0], test?: Selection): string {
  const entries = Object.entries(variables)
  const prefix = entries.map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(' ')
  const posix = test ? `${prefix} ${vitest(test, JSON.stringify)}` : `run this test with ${prefix}`
  const { platform, env } = globalThis.process
  if (platform !== 'win32' && !env['PSModulePath']) return posix
  const set = entries.map(([name, value]) => `$env:${name}=${literal(String(value))}; `).join('')
  const run = test ? vitest(test, literal) : 'npm test'
  // Unset the variables afterward, or later runs in the session would skip the other seeds.
  const names = entries.map(([name]) => `Env:${name}`).join(', ')
  return `${posix}\n  in PowerShell: try { ${set}${run} } finally { Remove-Item ${names} }`
}

function vitest({ file, pattern }: Selection, quote: (text: string) => string): string {
  return `npx vitest run ${file === undefined ? '' : `${quote(file)} `}-t ${quote(pattern)}`
}

/** Quotes a PowerShell string, in which typographic quotes also need escaping. */
function literal(text: string): string {
  return `'${text.replaceAll(/['‘’]/g, '$&$&')}'`
}
