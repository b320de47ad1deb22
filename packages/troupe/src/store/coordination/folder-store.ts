import { createHash, randomUUID } from 'node:crypto'
import { closeSync, constants, existsSync, openSync, renameSync } from 'node:fs'
import {
  access,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  writeFile,
} from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Records, StoredRecord } from './records.ts'

/**
 * Stores coordination records in a local folder. It takes no locks, except briefly on Windows, so that a paused or
 * killed process does not block others.
 *
 * A record is a directory with one empty head file, `VERSION.ID.head`, which names the value file `VERSION.ID`. A swap
 * writes a new value file and renames the head file. Only one of two racing renames succeeds.
 */
export class FolderRecords implements Records {
  readonly place: string
  readonly #root: string

  constructor(folder: string) {
    this.place = resolve(folder)
    this.#root = join(this.place, 'coordination')
  }

  async check(): Promise<boolean> {
    try {
      await mkdir(this.place, { recursive: true })
      await access(existsSync(this.#root) ? this.#root : this.place, constants.W_OK)
      return true
    } catch (cause) {
      const message = `cannot write to its folder (${(cause as Error).message}); set --store or TROUPE_STORE to a PostgreSQL URL, or to a folder that this user can write to (in a container, a volume)`
      throw new Error(message, { cause })
    }
  }

  async open(): Promise<void> {
    await this.check()
    await mkdir(this.#root, { recursive: true })
  }

  async read(name: string): Promise<(StoredRecord & { readonly file: string }) | undefined> {
    const folder = this.#folderOf(name)
    for (let attempt = 0; attempt < READS_MAX; attempt++) {
      const files = await readdir(folder).catch(ignoring('ENOENT'))
      if (files === undefined) return undefined
      // Retry if a concurrent swap hides the head file from the listing, or removes the value file.
      const head = files.find((each) => each.endsWith(HEAD))
      if (head === undefined) continue
      const file = join(folder, head.slice(0, -HEAD.length))
      // Windows reports EPERM for a file that is being removed.
      const gone = attempt < READS_MAX - 1 ? ['ENOENT', 'EPERM'] : ['ENOENT']
      const found = await Promise.all([readFile(file, 'utf8'), stat(file)]).catch(ignoring(...gone))
      if (found === undefined) continue
      const [value, { mtimeMs }] = found
      return { version: Number.parseInt(head), value, ageMs: Date.now() - mtimeMs, file }
    }
    throw new Error(`${folder} is damaged; stop all nodes and remove that directory`)
  }

  async swap(name: string, version: number, value: string): Promise<boolean> {
    const folder = this.#folderOf(name)
    const current = await this.read(name)
    if ((current?.version ?? 0) !== version) return false
    const id = `${version + 1}.${randomUUID()}`
    if (current === undefined) return this.#create(folder, id, value)
    const file = join(folder, id)
    try {
      await writeFile(file, value, { flush: true })
      await renameHead(current.file + HEAD, file + HEAD)
    } catch (error) {
      await rm(file, { force: true })
      return ignoring('ENOENT')(error) ?? false
    }
    await flush(folder)
    await rm(current.file, { force: true })
    return true
  }

  async close(): Promise<void> {}

  /**
   * Creates a record, or returns false if it exists. This is atomic: a directory cannot be renamed onto one that has
   * files.
   */
  async #create(folder: string, id: string, value: string): Promise<boolean> {
    const draft = `${folder}.${id}`
    await mkdir(draft)
    try {
      await writeFile(join(draft, id), value, { flush: true })
      await writeFile(join(draft, id + HEAD), '')
      await flush(draft)
      await rename(draft, folder)
    } catch (error) {
      await rm(draft, { recursive: true })
      return ignoring('ENOTEMPTY', 'EEXIST', 'EPERM')(error) ?? false
    }
    await flush(this.#root)
    return true
  }

  #folderOf(name: string): string {
    const isPlain = /^[a-z]{1,20}$/.test(name)
    return join(this.#root, isPlain ? name : createHash('sha256').update(name).digest('hex'))
  }
}

/**
 * Renames a record's head file. On Windows two racing renames can both succeed, so a lock file guards the rename there.
 * The OS releases the lock if the process dies.
 */
async function renameHead(from: string, to: string): Promise<void> {
  if (process.platform !== 'win32') return rename(from, to)
  for (let attempt = 1; ; attempt++) {
    let lock: number | undefined
    try {
      lock = openSync(join(dirname(from), 'lock'), constants.O_CREAT | UV_FS_O_EXLOCK)
      return renameSync(from, to)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY' || attempt === RENAMES_MAX) throw error
    } finally {
      if (lock !== undefined) closeSync(lock)
    }
    await sleep(10)
  }
}

async function flush(folder: string): Promise<void> {
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return
  const handle = await open(folder)
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

function ignoring(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  }
}

const HEAD = '.head'
const READS_MAX = 100
const RENAMES_MAX = 100
/** The flag of libuv that opens a file without sharing on Windows. */
const UV_FS_O_EXLOCK = 0x1000_0000
