import { type FSWatcher, watch } from 'chokidar'
import { statSync } from 'node:fs'
import { dirname } from 'node:path'

/** Reports changes of the app's files. It watches their folders, because editors replace files when they save. */
export class SourceWatcher {
  /** After a failed build any new source file may be the fix. */
  isBroken = false
  /** The modification time of each file when it was compiled. */
  readonly #sources = new Map<string, number | undefined>()
  readonly #folders = new Set<string>()
  readonly #watcher: FSWatcher
  #timer: NodeJS.Timeout | undefined

  constructor(onChange: () => void, onError: (error: unknown) => void) {
    const ignored = (path: string, stats?: { isFile(): boolean }): boolean =>
      stats?.isFile() === true && !this.#sources.has(path) && !/\.([cm]?[jt]sx?|json)$/.test(path)
    // The initial events find the files that changed before the watcher was ready.
    this.#watcher = watch([], { depth: 0, ignored })
      .on('error', onError)
      .on('all', (_, path) => {
        if (this.#sources.has(path) ? this.#sources.get(path) === modifiedAt(path) : !this.isBroken)
          return
        clearTimeout(this.#timer)
        // Longer than the 50 ms in which chokidar drops further events of a file.
        this.#timer = setTimeout(onChange, 60)
      })
  }

  add(path: string): void {
    this.#sources.set(path, modifiedAt(path))
    const folder = dirname(path)
    if (!this.#folders.has(folder)) this.#watcher.add(folder)
    this.#folders.add(folder)
  }

  close(): Promise<void> {
    clearTimeout(this.#timer)
    return this.#watcher.close()
  }
}

function modifiedAt(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs
}
