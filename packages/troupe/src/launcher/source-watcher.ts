import { readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { isInstalled, stampOf, type Stamps } from '../loader/snapshot.ts'

/**
 * Reports changes to the app's files. It polls, because a file system watcher breaks when a Git checkout removes the
 * watched folder.
 */
export class SourceWatcher {
  readonly #onChange: () => void
  readonly #onPoll: () => void
  #stamps = new Map<string, string>()
  /**
   * The names of the script and JSON files in each source folder. They are watched after a failed reload, because a new
   * file may fix the failure.
   */
  #listings = new Map<string, string>()
  /**
   * The changes seen by the previous poll. A file may be half written, so changes are reported only once two
   * consecutive polls agree.
   */
  #pending = ''
  #timer: NodeJS.Timeout

  constructor(onChange: () => void, onPoll: () => void) {
    this.#onChange = onChange
    this.#onPoll = onPoll
    this.#timer = setTimeout(() => this.#poll(), POLL_MS)
  }

  add(stamps: Stamps): void {
    for (const [path, stamp] of Object.entries(stamps))
      if (!isInstalled(path)) this.#stamps.set(path, stamp)
  }

  has(path: string): boolean {
    return this.#stamps.has(path)
  }

  keepOnly(stamps: Stamps): void {
    this.#stamps = new Map([...this.#stamps].filter(([path]) => path in stamps))
    this.#listings.clear()
  }

  watchForNewFiles(): void {
    const sources = [...this.#stamps.keys()].filter((path) => !path.endsWith('.json'))
    const folders = new Set(sources.map((path) => dirname(path)))
    this.#listings = new Map(Array.from(folders, (folder) => [folder, listingOf(folder)]))
  }

  close(): void {
    clearTimeout(this.#timer)
  }

  #poll(): void {
    const startedAt = performance.now()
    this.#onPoll()
    const files = changes(this.#stamps, stampOf)
    const folders = changes(this.#listings, listingOf)
    const seen = [...files, ...folders].join()
    const hasSettled = seen !== '' && seen === this.#pending
    this.#pending = hasSettled ? '' : seen
    // Poll a large project less often, aiming to use at most 4% of a core.
    const pauseMs = Math.min(Math.max(POLL_MS, 25 * (performance.now() - startedAt)), 500)
    this.#timer = setTimeout(() => this.#poll(), this.#pending === '' ? pauseMs : SETTLE_MS)
    if (!hasSettled) return
    for (const [path, stamp] of files) this.#stamps.set(path, stamp)
    for (const [folder, listing] of folders) this.#listings.set(folder, listing)
    this.#onChange()
  }
}

function changes(known: Map<string, string>, read: (path: string) => string): [string, string][] {
  return Array.from(known.keys(), (path): [string, string] => [path, read(path)]).filter(
    ([path, now]) => now !== known.get(path),
  )
}

function listingOf(folder: string): string {
  try {
    return readdirSync(folder)
      .filter((name) => /\.([cm]?[jt]sx?|json)$/.test(name))
      .join('/')
  } catch {
    return ''
  }
}

const POLL_MS = 100
const SETTLE_MS = 40
