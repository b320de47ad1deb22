import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { compile, OutputCache } from '../loader/compile.ts'
import { type Addition, type Kind, readAdditions, type Stamps } from '../loader/snapshot.ts'
import { SourceWatcher } from './source-watcher.ts'

/** Compiles the app once for all nodes of a local cluster, and notices when it has changed. */
export class Versions {
  readonly #entry: string
  readonly #onChange: (() => void) | undefined
  readonly #watcher: SourceWatcher | undefined
  readonly #folder = mkdtempSync(join(tmpdir(), 'troupe-'))
  /**
   * The contents of the two files that hold the compiled app, by path. One file keeps the last good version, and each
   * reload overwrites the other.
   */
  readonly #contents = new Map<string, Buffer>()
  readonly #poller: NodeJS.Timeout | undefined
  #count = 0
  readonly #cache = new OutputCache()
  /** The files that nodes have imported by a path computed at run time. The next compilation includes them. */
  readonly #computed = new Map<string, Kind>()
  #retry: NodeJS.Timeout | undefined

  constructor(entry: string, onChange: (() => void) | undefined) {
    this.#entry = entry
    this.#onChange = onChange
    this.#watcher = onChange && new SourceWatcher(onChange, () => this.#poll())
    this.#poller = onChange ? undefined : setInterval(() => this.#poll(), RETRY_MS).unref()
  }

  async next(deploy: (file: string) => Promise<void>): Promise<void> {
    clearTimeout(this.#retry)
    this.#retry = undefined
    this.#readAdditions()
    const stamps: Stamps = {}
    try {
      const snapshot = await this.#compile(stamps, this.#cache).finally(() =>
        this.#watcher?.add(stamps),
      )
      const file = join(this.#folder, `version-${this.#count % 2}.jsonl`)
      const line = `${JSON.stringify({ snapshot, stamps: {} } satisfies Addition)}\n`
      this.#write(file, Buffer.from(line))
      await deploy(file)
      this.#count++
      const additions = readAdditions(file, Buffer.byteLength(line))
      this.#watcher?.keepOnly(Object.assign(stamps, ...additions.map((each) => each.stamps)))
    } catch (error) {
      this.#watcher?.watchForNewFiles()
      if (String(error).includes('Could not resolve')) this.#retryUntilChanged(String(error))
      throw error
    }
  }

  close(): void {
    clearTimeout(this.#retry)
    this.#retry = undefined
    clearInterval(this.#poller)
    this.#watcher?.close()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #compile(stamps: Stamps, cache?: OutputCache): ReturnType<typeof compile> {
    const others = [...this.#computed].filter(([path]) => existsSync(path))
    return compile(this.#entry, others, stamps, cache)
  }

  /**
   * After a "Could not resolve" error, recompiles periodically until the result differs, because the missing module may
   * appear in an unwatched folder such as node_modules.
   */
  #retryUntilChanged(failure: string): void {
    if (this.#onChange === undefined) return
    const timer = setTimeout(() => {
      void this.#compile({})
        .then(() => '', String)
        .then((outcome) => {
          if (this.#retry !== timer) return
          if (outcome === failure) this.#retryUntilChanged(failure)
          else this.#onChange?.()
        })
    }, RETRY_MS)
    this.#retry = timer
  }

  #write(file: string, content: Buffer): void {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 })
    writeFileSync(file, content)
    this.#contents.set(file, content)
  }

  #poll(): void {
    try {
      this.#readAdditions()
    } catch {
      // Ignore the error: the next poll tries again, and a reload reports it.
    }
  }

  #readAdditions(): void {
    for (const [file, known] of this.#contents) {
      const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0
      // Restore the file if a cleanup of the temp folder removed it, because restarting nodes need it.
      if (size < known.length) this.#write(file, known)
      if (size <= known.length) continue
      const lines = [known]
      for (const addition of readAdditions(file, known.length)) {
        lines.push(Buffer.from(`${JSON.stringify(addition)}\n`))
        const unwatched = Object.entries(addition.stamps).filter(([p]) => !this.#watcher?.has(p))
        this.#watcher?.add(Object.fromEntries(unwatched))
        if (addition.root !== undefined) this.#computed.set(...addition.root)
      }
      this.#contents.set(file, Buffer.concat(lines))
    }
  }
}

const RETRY_MS = 1_000
