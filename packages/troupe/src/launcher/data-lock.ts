import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, realpathSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TroupeError } from '../errors.ts'

/**
 * Reserves a data folder for one launcher, and returns the function that releases it. The lock is a local
 * socket, so it ends with the process and cannot go stale as a pid file does.
 */
export async function lockFolder(folder: string): Promise<() => void> {
  try {
    mkdirSync(folder, { recursive: true })
  } catch (cause) {
    throw new TroupeError(
      'START_FAILED',
      `cannot use ${folder} as data folder: ${(cause as Error).message}; choose another with --data`,
      { cause },
    )
  }
  const name = `troupe-${createHash('sha256').update(realpathSync(folder)).digest('hex').slice(0, 16)}`
  const prefix = PREFIXES[process.platform]
  const path = prefix === undefined ? join(tmpdir(), name) : prefix + name
  if (prefix === undefined)
    await once(connect(path).end(), 'connect').catch(() => rmSync(path, { force: true }))
  const lock = createServer((socket) => socket.destroy()).unref()
  try {
    await once(lock.listen(path), 'listening')
  } catch (cause) {
    throw new TroupeError(
      'START_FAILED',
      `the data folder ${folder} is in use by another local cluster; stop it, or choose another folder with --data`,
      { cause },
    )
  }
  return () => void lock.close()
}

/** Socket names that need no file. */
const PREFIXES: Partial<Record<NodeJS.Platform, string>> = { linux: '\0', win32: '\\\\.\\pipe\\' }
