import type { OnResolveArgs, PluginBuild } from 'esbuild'
import {
  createFilesMatcher,
  createPathsMatcher,
  getTsconfig,
  parseTsconfig,
  type TsConfigResult,
} from 'get-tsconfig'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { isInstalled, ownEntry } from './snapshot.ts'

interface Project extends TsConfigResult {
  readonly includes: (file: string) => unknown
}

/**
 * Finds the TypeScript project of each file. esbuild reads only the nearest `tsconfig.json`, which may leave its files
 * to the configs in its `references`, as in the templates of Vite and Nx.
 */
export class Projects {
  readonly #cache = new Map<string, string>()
  /** The projects that each folder's files may belong to: the nearest, and then those that it refers to. */
  readonly #candidates = new Map<string, readonly Project[]>()
  readonly #willRead: (config: string) => void

  /** `willRead` receives the path of each referenced config, even of a missing one. */
  constructor(willRead: (config: string) => void) {
    this.#willRead = willRead
  }

  /** Returns the project of `file`. If no project includes it, that is the nearest. */
  of(file: string): TsConfigResult | undefined {
    return this.referenced(file) ?? this.#candidatesOf(file)[0]
  }

  /** Returns the project of `file`, unless that is the nearest, which esbuild applies by itself. */
  referenced(file: string): TsConfigResult | undefined {
    const candidates = this.#candidatesOf(file)
    if (candidates.length < 2 || isInstalled(file)) return undefined
    const project = candidates.find(({ includes }) => includes(file))
    return project === candidates[0] ? undefined : project
  }

  /** Resolves an import by the `paths` and `baseUrl` of its file's referenced project. */
  async resolveAlias(
    bundler: PluginBuild,
    { path, kind, importer, resolveDir }: OnResolveArgs,
  ): Promise<string | undefined> {
    // Of a computed import, only the folder is known.
    const project = this.referenced(isAbsolute(importer) ? importer : join(resolveDir, 'index.ts'))
    if (project === undefined || ownEntry(path) !== undefined) return undefined
    for (const target of createPathsMatcher(project)?.(path) ?? []) {
      const found = await bundler.resolve(target, { kind, resolveDir })
      // An alias to a declaration file only gives a package its types.
      if (found.path !== '' && !/\.d\.[cm]?ts$/.test(found.path)) return found.path
    }
    return undefined
  }

  #candidatesOf(file: string): readonly Project[] {
    return this.#candidates.getOrInsertComputed(dirname(file), (folder) => {
      const nearest = readable(() => getTsconfig(folder, 'tsconfig.json', this.#cache))
      const found = new Map(nearest && [[resolve(nearest.path), nearest]])
      for (const { path: parent, config } of found.values())
        for (const reference of config.references ?? []) {
          const target = resolve(dirname(parent), reference.path)
          const path = target.endsWith('.json') ? target : join(target, 'tsconfig.json')
          this.#willRead(path)
          const project = readable(() => ({ path, config: parseTsconfig(path, this.#cache) }))
          if (project && !found.has(path)) found.set(path, project)
        }
      return Array.from(found.values(), (each) => ({ ...each, includes: createFilesMatcher(each) }))
    })
  }
}

/** Tolerates a missing config or base, as esbuild does: an image may lack test files and dev dependencies. */
function readable(read: () => TsConfigResult | null): TsConfigResult | undefined {
  try {
    return read() ?? undefined
  } catch {
    return undefined
  }
}
