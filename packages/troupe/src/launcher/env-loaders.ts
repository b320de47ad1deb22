import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ownEntry, packageOf, type Snapshot } from '../loader/snapshot.ts'

export function mayLoadEnvFile(snapshot: Snapshot): boolean {
  const entries = new Set<string>()
  for (const { format, code, imports, requires } of Object.values(snapshot)) {
    if (LOADS.test(code) || (format !== 'text' && COMPUTED_IMPORT.test(code))) return true
    for (const [specifier, url] of [imports, requires].flatMap((each) => Object.entries(each)))
      if (url.startsWith('file:') && !ownEntry(specifier)) entries.add(fileURLToPath(url))
  }
  return [...entries].some((path) => !(path in snapshot) && packageMayLoad(path))
}

/** dotenvx reads its files in native code, where `yieldToEnvLoaders` cannot see it. */
export function importsDotenvx(snapshot: Snapshot): boolean {
  return Object.values(snapshot).some(({ imports, requires }) =>
    Object.keys({ ...imports, ...requires }).some((name) => name.startsWith('@dotenvx/dotenvx')),
  )
}

function packageMayLoad(entry: string): boolean {
  try {
    return (
      LOADS.test(readFileSync(entry, 'utf8')) || namesAt(entry).some((name) => LOADER.test(name))
    )
  } catch {
    return true
  }
}

/** Skips nameless package.json files, which usually only set the module format. */
function namesAt(path: string): string[] {
  const folder = packageOf(dirname(path))
  const text = readFileSync(join(folder, 'package.json'), 'utf8')
  const { name, dependencies = {} } = JSON.parse(text) as { name?: string; dependencies?: object }
  return name === undefined && folder !== path
    ? namesAt(folder)
    : [name ?? '', ...Object.keys(dependencies)]
}

const LOADS = /\bdotenv|\bloadEnv|\bparseEnv\b|["'`/]\.env\b/
const COMPUTED_IMPORT = /\b(import|require)\((?!\s*["'][^"']*["']\s*[,)])/
const LOADER = /dotenv|\benv\b|\bconfig$|varlock/
