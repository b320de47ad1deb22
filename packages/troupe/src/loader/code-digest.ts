import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Snapshot } from './snapshot.ts'

/**
 * Identifies a compiled app by its sources, its packages, the version of Node.js, and each variable of `env` whose name
 * occurs in the sources. Returns undefined without a lock file, because the packages are then unknown.
 */
export function codeDigest(snapshot: Snapshot, env: NodeJS.ProcessEnv): string | undefined {
  const lock = lockFileOf(dirname(Object.keys(snapshot)[0] as string))
  if (lock === undefined) return undefined
  const sources = Object.keys(snapshot)
    .sort()
    .map((path) => snapshot[path]?.code)
    .join('\0')
  const variables = Object.entries(env).filter(
    ([name]) => /^(TZ|LANG|LC_\w+)$/.test(name) || sources.includes(name),
  )
  const settings = JSON.stringify([process.version, variables.map(String).sort()])
  return createHash('sha256').update(settings).update(sources).update(lock).digest('base64url')
}

function lockFileOf(folder: string): Buffer | undefined {
  const path = LOCK_FILES.map((name) => join(folder, name)).find((each) => existsSync(each))
  if (path !== undefined) return readFileSync(path)
  return folder === dirname(folder) ? undefined : lockFileOf(dirname(folder))
}

const LOCK_FILES = ['package-lock.json', 'npm-shrinkwrap.json', 'pnpm-lock.yaml', 'yarn.lock']
