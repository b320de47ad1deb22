import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { AdServerError } from '../errors.ts'

/**
 * Renames release 0.1.0's store file, `campaigns.mdb`, to `state.mdb`. Throws DATA_FOLDER_UNUSABLE if both files exist,
 * or if another launcher is using the folder.
 */
export function migrateFolder(folder: string): void {
  const [from, to, lock] = [
    join(folder, 'campaigns.mdb'),
    join(folder, 'state.mdb'),
    join(folder, 'in-use-by'),
  ]
  const pid = existsSync(lock) ? Number(readFileSync(lock, 'utf8')) : 0
  if (pid > 0 && pid !== process.pid && isAlive(pid))
    throw new AdServerError(
      'DATA_FOLDER_UNUSABLE',
      `the data folder ${folder} is in use by process ${pid}; stop it, or choose another folder with --data`,
    )
  if (!existsSync(from)) return
  if (existsSync(to))
    throw new AdServerError(
      'DATA_FOLDER_UNUSABLE',
      `the data folder ${folder} holds both campaigns.mdb (release 0.1.0) and state.mdb; move away the one that you do not want`,
    )
  renameSync(from, to)
  for (const suffix of ['-lock', '-gate', '-gate-lock']) rmSync(from + suffix, { force: true })
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}
