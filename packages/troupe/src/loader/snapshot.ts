import { existsSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

/** One compiled file of an app. */
export interface Source {
  readonly format: 'module' | 'commonjs' | 'json' | 'text'
  /** JavaScript with an inline source map, or the content of a data file. */
  readonly code: string
  /** The URL for each specifier that the file imports. */
  readonly imports: Record<string, string>
  /** The URL for each specifier that the file requires. */
  readonly requires: Record<string, string>
  /** The names that Node.js would offer to importers, unless the file is an ES module. */
  readonly names: string[]
  /** It was written as an ES module, and has been compiled to CommonJS. */
  readonly isConverted?: true | undefined
}

/** Compiled files by their path. The app's entry is the first. */
export type Snapshot = Record<string, Source>

/** The state of each file when the compiler read it, by path. */
export type Stamps = Record<string, string>

/** What a node compiled while it ran, because the path was computed. */
export interface Addition {
  readonly snapshot: Snapshot
  readonly stamps: Stamps
  /** The file that the path named, and how it was loaded. */
  readonly root?: readonly [path: string, kind: Kind]
}

export type Kind = 'import' | 'require'

/** What an ES module asks of a file that is not one. It travels in the query of the file's URL. */
export interface Interop {
  readonly names: readonly string[]
  /** If the file sets `__esModule`, its `default` property is the default export. */
  readonly unwrapsDefault?: boolean
  /** Adds the export `NAMESPACE`, which has every property. */
  readonly hasNamespace?: boolean
  readonly type?: string | undefined
}

export const INTEROP = '?troupe-interop='
export const NAMESPACE = '__troupeNamespace'
/** The key of the global function that makes the `require` of a compiled file. */
export const REQUIRE_KEY = 'troupe.require'
export const REQUIRE_FOR: string = `globalThis[Symbol.for('${REQUIRE_KEY}')]`

export function stampOf(path: string): string {
  try {
    const stats = statSync(path, { throwIfNoEntry: false })
    return stats === undefined ? '' : `${stats.ino} ${stats.size} ${stats.mtimeMs}`
  } catch {
    return ''
  }
}

export function isInstalled(path: string): boolean {
  return /[\\/]node_modules[\\/]/.test(path)
}

/** The nearest folder with a package.json, or the root of the file system. */
export function packageOf(folder: string): string {
  const isTop = folder === dirname(folder) || existsSync(join(folder, 'package.json'))
  return isTop ? folder : packageOf(dirname(folder))
}

export function isTypeScript(path: string): boolean {
  return /\.([cm]?ts|[jt]sx)$/.test(path)
}

/** The app uses the copy of Troupe that runs it, and that copy's helpers for decorators. */
export function ownEntry(specifier: string): string | undefined {
  try {
    return /^(@?troupe(\/|$)|@oxc-project\/runtime\/helpers\/decorate)/.test(specifier)
      ? createRequire(import.meta.url).resolve(specifier)
      : undefined
  } catch {
    return undefined
  }
}

/** Under `troupe dev`, the launcher and the nodes share a version as a file with one addition per line. */
export function readAdditions(file: string, fromByte = 0): Addition[] {
  const lines = readFileSync(file).toString('utf8', fromByte).split('\n')
  // The last line is empty, or still being written.
  return lines.slice(0, -1).map((line) => JSON.parse(line) as Addition)
}
