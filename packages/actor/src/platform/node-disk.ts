import { mkdir, open, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Disk } from './platform.ts'

/** Stores files in one host folder. Writes are synced to disk before they resolve. */
export class NodeDisk implements Disk {
  readonly #folder: string
  /** The latest operation. Operations run in sequence, so writes to one file cannot interleave. */
  #lastOperation: Promise<unknown> = Promise.resolve()

  constructor(folder: string) {
    this.#folder = folder
  }

  read(file: string): Promise<Uint8Array | undefined> {
    return this.#runInOrder(async () => {
      try {
        return new Uint8Array(await readFile(join(this.#folder, file)))
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
        throw error
      }
    })
  }

  replace(file: string, content: Uint8Array): Promise<void> {
    return this.#runInOrder(async () => {
      const path = join(this.#folder, file)
      await mkdir(dirname(path), { recursive: true })
      await writeAndSync(`${path}.new`, 'w', content)
      await rename(`${path}.new`, path)
      await syncFolder(dirname(path))
    })
  }

  append(file: string, content: Uint8Array): Promise<void> {
    return this.#runInOrder(async () => {
      const path = join(this.#folder, file)
      await mkdir(dirname(path), { recursive: true })
      const isNew = (await sizeOf(path)) === 0
      await writeAndSync(path, 'a', content)
      if (isNew) await syncFolder(dirname(path))
    })
  }

  size(file: string): Promise<number> {
    return this.#runInOrder(() => sizeOf(join(this.#folder, file)))
  }

  remove(file: string): Promise<void> {
    return this.#runInOrder(() => rm(join(this.#folder, file), { force: true }))
  }

  #runInOrder<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(work, work)
    this.#lastOperation = result.catch(() => undefined)
    return result
  }
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
    throw error
  }
}

async function writeAndSync(path: string, mode: 'a' | 'w', content: Uint8Array): Promise<void> {
  const file = await open(path, mode)
  try {
    await file.writeFile(content)
    await file.sync()
  } finally {
    await file.close()
  }
}

/** Syncs a folder, which makes a rename or new file in it durable. */
async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder, 'r')
  try {
    await handle.sync()
  } catch {
    // Some hosts cannot sync folders, and persist their entries by themselves.
  } finally {
    await handle.close()
  }
}
