import { mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { migrateFolder } from '../../cli/migrate-folder.ts'
import { AdServerError } from '../../errors.ts'

export interface DataFolder {
  readonly path: string
  release(): Promise<void>
}

/** Locks the requested folder, or creates a temporary one if `asked` is undefined. Throws `DATA_FOLDER_UNUSABLE`. */
export async function takeDataFolder(asked: string | undefined): Promise<DataFolder> {
  if (asked === undefined) {
    const path = await mkdtemp(join(tmpdir(), 'troupe-ad-server-')).catch((cause: unknown) => {
      throw unusable(tmpdir(), cause, 'set TMPDIR to a writable folder')
    })
    const release = () => rm(path, { recursive: true, force: true, maxRetries: 3 })
    return { path, release }
  }
  const path = resolve(asked)
  const lock = join(path, 'in-use-by')
  try {
    await makeFolder(path)
    migrateFolder(path)
    await writeFile(lock, String(process.pid))
  } catch (cause) {
    if (cause instanceof AdServerError) throw cause
    throw unusable(path, cause, 'choose another one with --data')
  }
  return {
    path,

    release: () => rm(lock, { force: true }),
  }
}

/**
 * Creates a folder and its parents. Avoids Node's recursive `mkdir`, which hangs on paths that keep failing with
 * ENOENT, such as in /proc.
 */
async function makeFolder(path: string): Promise<void> {
  try {
    await mkdir(path)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'EEXIST' && (await stat(path)).isDirectory()) return
    const above = dirname(path)
    if (code !== 'ENOENT' || above === path) throw cause
    await makeFolder(above)
    await mkdir(path)
  }
}

function unusable(path: string, cause: unknown, advice: string): AdServerError {
  const { code = String(cause) } = cause as NodeJS.ErrnoException
  const why =
    {
      EROFS: 'is read-only',
      EACCES: 'is not writable (permission denied)',
      EPERM: 'is not writable (permission denied)',
      ENOSPC: 'is on a full disk',
      ENOTDIR: 'has a parent that is not a folder',
      EEXIST: 'is not a folder',
    }[code] ?? `cannot be written to (${code})`
  return new AdServerError('DATA_FOLDER_UNUSABLE', `the data folder ${path} ${why}; ${advice}`, {
    cause,
  })
}
