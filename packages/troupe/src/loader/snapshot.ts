import { existsSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

export interface Source {
  readonly format: 'module' | 'commonjs' | 'json' | 'text'
  /** JavaScript with an inline source map, or the content of a data file. */
  readonly code: string
  readonly imports: Record<string, string>
  readonly requires: Record<string, string>
  /** The export names detected in a CommonJS file, or a JSON file's keys. Empty for an ES module. */
  readonly names: string[]
  readonly isConverted?: true | undefined
}

/** Compiled files by their path. In a snapshot of the whole app, the entry is first. */
export type Snapshot = Record<string, Source>

/** Each file's inode, size and modification time when compiled, by path. */
export type Stamps = Record<string, string>

/** The compiled app, the files that a node compiled for a computed import path, or just a data file's stamp. */
export interface Addition {
  readonly snapshot: Snapshot
  readonly stamps: Stamps
  readonly root?: readonly [path: string, kind: Kind]
}

export type Kind = 'import' | 'require'

/** How to present a CommonJS or data file as an ES module. Passed in the import URL's query. */
export interface Interop {
  readonly names: readonly string[]
  /** Whether a file that sets `__esModule` yields its `default` property as the default export. */
  readonly unwrapsDefault?: boolean
  /** Whether to add a `NAMESPACE` export that holds all the file's exports. */
  readonly hasNamespace?: boolean
  readonly type?: string | undefined
}

export const INTEROP = '?troupe-interop='
export const NAMESPACE = '__troupeNamespace'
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

export function packageOf(folder: string): string {
  const isTop = folder === dirname(folder) || existsSync(join(folder, 'package.json'))
  return isTop ? folder : packageOf(dirname(folder))
}

export function isTypeScript(path: string): boolean {
  return /\.([cm]?ts|[jt]sx)$/.test(path)
}

/**
 * Resolves a Troupe package or decorator helper within the running installation. Returns undefined for other
 * specifiers.
 */
export function ownEntry(specifier: string): string | undefined {
  try {
    return /^(@?troupe(\/|$)|@oxc-project\/runtime\/helpers\/decorate)/.test(specifier)
      ? createRequire(import.meta.url).resolve(specifier)
      : undefined
  } catch {
    return undefined
  }
}

/** Reads the file of compiled code that the launcher and nodes of `troupe dev` share, one `Addition` per line. */
export function readAdditions(file: string, fromByte = 0): Addition[] {
  const lines = readFileSync(file).toString('utf8', fromByte).split('\n')
  // Skip the last line, which is empty or still being written.
  return lines.slice(0, -1).map((line) => JSON.parse(line) as Addition)
}
