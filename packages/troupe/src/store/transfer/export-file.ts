import { randomUUID } from 'node:crypto'
import * as fs from 'node:fs'
import { open } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { MAGIC } from './format.ts'

/** A temporary file, readable only by its owner, that is renamed once complete and synced. */
export class DraftFile {
  readonly #path: string
  readonly #draft: string
  #file: number | undefined

  constructor(path: string) {
    const found = fs.statSync(path, { throwIfNoEntry: false })
    if (path === '-' || path === '' || found?.isFile() === false)
      throw new Error('--out must name a file, not a folder, a pipe or a device')
    if (found !== undefined && found.size > 0 && !startsWith(path, MAGIC))
      throw new Error('the file exists and is not an export; remove it, or choose another name')
    this.#path = found === undefined ? path : fs.realpathSync(path)
    this.#draft = `${this.#path}.${randomUUID().slice(0, 8)}.partial`
    this.#file = fs.openSync(this.#draft, 'wx', 0o600)
  }

  /** Writes synchronously, so that a slow disk applies backpressure. */
  write(bytes: Buffer): void {
    fs.writeFileSync(this.#file as number, bytes)
  }

  publish(): void {
    fs.fsyncSync(this.#file as number)
    this.#close()
    fs.renameSync(this.#draft, this.#path)
    syncFolder(dirname(this.#path))
  }

  /** Deletes the draft. Has no effect after `publish`. */
  discard(): void {
    this.#close()
    fs.rmSync(this.#draft, { force: true })
  }

  #close(): void {
    const file = this.#file
    this.#file = undefined
    if (file !== undefined) fs.closeSync(file)
  }
}

export interface InputFile {
  readonly size: number
  chunks(): AsyncIterable<Buffer>
  close(): Promise<void>
}

export async function openInput(path: string): Promise<InputFile> {
  // Check first, because opening a pipe would wait for its writer.
  if (path === '-' || !fs.statSync(path).isFile())
    throw new Error(
      'it must be a file, not a folder or a pipe, because it is checked and then read again',
    )
  const file = await open(path)
  return {
    size: (await file.stat()).size,
    async *chunks() {
      for (let position = 0; ;) {
        const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), { position })
        if (bytesRead === 0) return
        position += bytesRead
        yield buffer.subarray(0, bytesRead)
      }
    },
    close: () => file.close(),
  }
}

/** Whether the store in `folder` uses, or could use, `path` for its own files. */
export function isStoreFile(folder: string, path: string): boolean {
  if (!fs.existsSync(folder)) return false
  const real = fs.existsSync(path)
    ? fs.realpathSync(path)
    : join(fs.realpathSync(dirname(path)), basename(path))
  return /^(coordination($|[\\/])|[^\\/]+\.mdb(-\w+)*$)/.test(
    relative(fs.realpathSync(folder), real),
  )
}

/** Makes the file names in a folder durable. */
export function syncFolder(folder: string): void {
  // Windows cannot sync a directory.
  if (process.platform !== 'win32') withFile(folder, fs.fsyncSync)
}

function startsWith(path: string, text: string): boolean {
  const start = Buffer.alloc(text.length)
  withFile(path, (file) => fs.readSync(file, start))
  return start.toString() === text
}

function withFile(path: string, use: (file: number) => void): void {
  const file = fs.openSync(path, 'r')
  try {
    use(file)
  } finally {
    fs.closeSync(file)
  }
}

const CHUNK_BYTES = 256 * 1_024
