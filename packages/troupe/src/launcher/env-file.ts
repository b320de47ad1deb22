import { parse } from 'dotenv'
import { readFileSync, statSync, unwatchFile, watchFile } from 'node:fs'
import { TroupeError } from '../errors.ts'

/** The variables of a `.env` file; none if there is no such file. */
export function readEnvFile(path: string | undefined): Record<string, string> {
  if (path === undefined) return {}
  try {
    // Python's virtual environments are often folders of this name.
    if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return {}
    const text = decode(readFileSync(path))
    if (text.includes('\0')) throw new Error('it has a NUL character; save it as UTF-8')
    return parse(text)
  } catch (cause) {
    const message = `cannot read ${path}: ${(cause as Error).message}`
    throw new TroupeError('START_FAILED', message, { cause })
  }
}

/** Also reports that the file is created or deleted. Returns the function that stops watching. */
export function watchEnvFile(path: string, onChange: () => void): () => void {
  const listener = (now: { ctimeMs: number }, before: { ctimeMs: number }): void => {
    if (now.ctimeMs !== before.ctimeMs) onChange()
  }
  watchFile(path, { interval: 200, persistent: false }, listener)
  return () => unwatchFile(path, listener)
}

/** Windows PowerShell writes UTF-16. */
function decode(bytes: Buffer): string {
  const mark = bytes.subarray(0, 2).toString('hex')
  const encoding = mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8'
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    throw new Error(`it is not valid ${encoding.toUpperCase()}; save it as UTF-8`)
  }
}
