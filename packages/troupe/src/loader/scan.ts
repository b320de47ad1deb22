import {
  build,
  type BuildFailure,
  type ImportKind,
  type Loader,
  type PluginBuild,
  transform,
} from 'esbuild'
import { existsSync, readFileSync } from 'node:fs'
import { createRequire, isBuiltin } from 'node:module'
import { basename, dirname, extname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { conditions } from './conditions.ts'
import { withDecoratorMetadata } from './decorator-metadata.ts'
import { Projects } from './projects.ts'
import {
  isInstalled,
  isTypeScript,
  type Kind,
  ownEntry,
  packageOf,
  type Source,
  stampOf,
  type Stamps,
} from './snapshot.ts'

export interface Scanned extends Pick<Source, 'imports' | 'requires'> {
  format: Source['format']
  isConverted?: true
  isInCycle?: true
  /** The paths that the file imports or requires at top level, excluding external packages. */
  readonly loads: Map<string, Kind>
  /** The URLs in the file's `import` and `export` statements. */
  readonly statements: string[]
  readonly contents: string
  readonly loader: Loader
}

/**
 * Parses the source code `statements` as a file in `folder`, and then everything that it imports, transitively. In the
 * result, that code has the key `ROOT`. Skips Troupe itself, and JavaScript in installed packages. Adds the files to
 * `stamps` even if the scan fails.
 */
export async function scan(
  statements: string,
  folder: string,
  stamps: Stamps,
): Promise<Map<string, Scanned>> {
  try {
    return await scanExcept([], statements, folder, stamps)
  } catch (error) {
    // If esbuild rejects a linked package's JavaScript, retry without scanning that package, because Node.js may accept
    // the code.
    const refused = ((error as Partial<BuildFailure>).errors ?? []).flatMap(({ location, text }) =>
      location &&
      /\.[cm]?js$/.test(location.file) &&
      /^Could not resolve|^No loader|"esm"/.test(text)
        ? packageOf(dirname(resolve(location.file)))
        : [],
    )
    if (refused.length === 0) throw error
    return scanExcept(refused, statements, folder, stamps)
  }
}

async function scanExcept(
  packages: readonly string[],
  statements: string,
  folder: string,
  stamps: Stamps,
): Promise<Map<string, Scanned>> {
  const files = new Map([[ROOT, scanned(statements, 'js')]])
  const cwd = process.cwd()
  const { metafile } = await build({
    stdin: { contents: statements, resolveDir: folder },
    absWorkingDir: cwd,
    // Bundle only for the metafile: esbuild resolves imports only when bundling.
    bundle: true,
    write: false,
    metafile: true,
    platform: 'node',
    format: 'esm',
    mainFields: ['main'],
    conditions: conditions(),
    ignoreAnnotations: true,
    logLevel: 'silent',
    plugins: [
      {
        name: 'app-files',
        setup(bundler) {
          const projects = watchedProjects(stamps)
          externalizePackages(bundler, packages, projects)
          readFiles(bundler, files, stamps, projects)
        },
      },
    ],
  })
  // Metafile keys are relative to `cwd`. On Windows, `cwd` and the file paths may differ in letter case.
  const spellings = new Map(Array.from(files.keys(), (path) => [relative(cwd, path), path]))
  const find = (path: string): string | undefined =>
    files.has(path) ? path : spellings.get(relative(cwd, path))
  const locate = (key: string): [path: string, suffix: string] => {
    const full = key === ROOT ? key : resolve(cwd, key.replace(/ with \{.*\}$/, ''))
    const path = find(full) ? full : full.replace(/[?#][^\\/]*$/, '')
    return [find(path) ?? path, full.slice(path.length)]
  }
  for (const [key, input] of Object.entries(metafile.inputs)) {
    const file = files.get(locate(key)[0])
    if (file === undefined || file.format === 'json' || file.format === 'text') continue
    file.format = input.format === 'esm' ? 'module' : 'commonjs'
    for (const { path, original = path, external, kind } of input.imports) {
      const [target, suffix] = locate(path)
      const [specifier, url] = !external
        ? [original, files.has(target) ? pathToFileURL(target).href + suffix : original]
        : path.startsWith('["')
          ? (JSON.parse(path) as [string, string])
          : [path, path]
      if (kind !== 'require-call') file.imports[specifier] = url
      if (kind === 'require-call' || (file.format === 'commonjs' && kind === 'import-statement'))
        file.requires[specifier] = url
      if (kind === 'import-statement') file.statements.push(url)
      if (external) continue
      if (
        kind === 'require-call'
          ? requiresAtTopLevel(file.contents, specifier)
          : kind === 'import-statement'
      )
        file.loads.set(target, specifier in file.requires ? 'require' : 'import')
    }
  }
  return files
}

export const ROOT = '<stdin>'

function scanned(contents: string, loader: Loader): Scanned {
  const format = loader === 'json' || loader === 'text' ? loader : 'module'
  return { contents, loader, format, imports: {}, requires: {}, loads: new Map(), statements: [] }
}

/**
 * Guesses from indentation whether `specifier` is required at top level. A wrong guess matters only in import cycles.
 */
function requiresAtTopLevel(code: string, specifier: string): boolean {
  const lines = code.match(/^\S.*\brequire\(.*/gm) ?? []
  return lines.some((line) =>
    [`'`, '"'].some((quote) => {
      const at = line.indexOf(`require(${quote}${specifier}${quote}`)
      return at >= 0 && !/(=>|\bfunction\b)[^;]*$/.test(line.slice(0, at))
    }),
  )
}

/**
 * Matches specifiers that do not start with `.`, `/` or `node:`. The pattern is verbose because esbuild's filters lack
 * lookahead, and a looser pattern would cost needless round trips to esbuild.
 */
const BARE = /^([^./n]|n([^o]|$)|no([^d]|$)|nod([^e]|$)|node([^:]|$))/

/** Marks this plugin's own `resolve` calls, to prevent recursion. */
const NESTED = 'nested'

function externalizePackages(
  bundler: PluginBuild,
  linked: readonly string[],
  projects: Projects,
): void {
  const cache = new Map<string, Promise<string>>()
  const find = (specifier: string, kind: ImportKind, resolveDir: string): Promise<string> => {
    const key = `${kind} ${resolveDir} ${specifier}`
    const found =
      cache.get(key) ??
      Promise.resolve(
        ownEntry(specifier) ??
          bundler
            .resolve(specifier, { kind, resolveDir, pluginData: NESTED })
            .then(({ path, namespace }) => (namespace === 'file' ? path : '')),
      )
    cache.set(key, found)
    return found
  }
  bundler.onResolve({ filter: BARE }, async (request) => {
    const { path, kind, resolveDir, pluginData } = request
    if (pluginData === NESTED) return undefined
    if (isBuiltin(path) || /^(data|file):/.test(path)) return { external: true }
    const alias = await projects.resolveAlias(bundler, request)
    const found = alias ?? (await find(path, kind, resolveDir))
    // If `require` or `import()` names a missing package, fail only when that call runs, as Node.js does.
    if (found === '') return kind === 'import-statement' ? undefined : { external: true }
    const isLinked = linked.some(
      (folder) => isInPackage(dirname(found), folder) && !isInPackage(resolveDir, folder),
    )
    const isPackage =
      (isInstalled(found) || isLinked) && !isTypeScript(found) && !found.endsWith('.json')
    if (!isPackage && ownEntry(path) === undefined) return alias ? { path: alias } : undefined
    // Encode the specifier in the path, because esbuild's metafile omits the specifiers of external imports.
    return { path: JSON.stringify([path, pathToFileURL(found).href]), external: true }
  })
  bundler.onResolve({ filter: /^\.?\.?\/.*\.node$/ }, () => ({ external: true }))
}

/** Unlike `===`, `relative` ignores case on Windows. */
function isInPackage(folder: string, root: string): boolean {
  return relative(root, packageOf(folder)) === ''
}

function readFiles(
  bundler: PluginBuild,
  files: Map<string, Scanned>,
  stamps: Stamps,
  projects: Projects,
): void {
  bundler.onLoad({ filter: /./, namespace: 'file' }, async ({ path, with: { type } }) => {
    stamps[path] ??= stampOf(path)
    stampConfigs(dirname(path), stamps)
    const isRaw = type === 'text' || type === 'bytes'
    const loader = LOADERS[extname(path)] ?? (isRaw ? 'text' : undefined)
    if (loader === undefined && path.endsWith('.css')) {
      // Replace CSS with an empty object, because server-rendered components may import it.
      files.set(path, scanned('{}', 'json'))
      return { contents: '{}', loader: 'json' }
    }
    if (loader === undefined) return path.endsWith('.node') ? { contents: '' } : undefined
    const text = readFileSync(path, 'utf8').replace(/^\uFEFF/, '')
    if (isRaw) {
      if (!files.has(path)) files.set(path, scanned(text, 'text'))
      return { contents: text, loader: 'text' }
    }
    const decorated = await withDecoratorMetadata(path, text, projects, async (specifier) => {
      const options = { kind: 'import-statement', resolveDir: dirname(path) } as const
      const found = await bundler.resolve(specifier, options)
      return found.errors.length === 0 && !/\.d\.[cm]?ts$/.test(found.path)
    })
    const read = decorated
      ? scanned(decorated, loader === 'tsx' ? 'jsx' : 'js')
      : scanned(text, loader)
    const file = await underProject(path, read, projects)
    files.set(path, file)
    return { contents: file.contents.replace(COMPUTED_PATH, '$1$2_'), loader: file.loader }
  })
}

/** Returns the projects of one build. Adds their configs to `stamps`. */
export function watchedProjects(stamps: Stamps): Projects {
  return new Projects((config) => stampConfig(config, stamps))
}

/**
 * Compiles a file of a referenced project, with its class fields, so that the nearest tsconfig no longer affects it. The
 * result keeps a TypeScript loader, because only then may it re-export a type.
 */
export async function underProject(
  path: string,
  file: Pick<Scanned, 'contents' | 'loader'>,
  projects: Projects,
): Promise<Scanned> {
  const { contents, loader } = file
  const project = /ts|jsx/.test(loader) ? projects.referenced(path) : undefined
  if (project === undefined) return scanned(contents, loader)
  const { code } = await transform(contents, {
    loader,
    tsconfigRaw: JSON.stringify(project.config),
    target: `node${process.versions.node}`,
    supported: { 'class-field': false, 'class-static-field': false },
    sourcefile: path,
    sourcemap: 'inline',
    charset: 'utf8',
  })
  return scanned(code, loader === 'jsx' ? 'js' : 'ts')
}

/**
 * Matches the leading dot of a computed import path, such as `'./' + name`. `readFiles` replaces the dot, or esbuild
 * would read every file that the path could name.
 */
const COMPUTED_PATH = /\b((?:import|require)\s*\(\s*)(["'`])\.(?!(?:(?!\$\{)[^"'`])*\2\s*[,)])/g

export const LOADERS: Record<string, Loader> = {
  '': 'js',
  '.js': 'js',
  '.mjs': 'js',
  '.cjs': 'js',
  '.jsx': 'jsx',
  '.ts': 'ts',
  '.mts': 'ts',
  '.cts': 'ts',
  '.tsx': 'tsx',
  '.json': 'json',
  '.txt': 'text',
}

/** Adds config files to `stamps`. Includes missing ones, because creating one can change the compiled app. */
function stampConfigs(folder: string, stamps: Stamps): void {
  if (join(folder, 'jsconfig.json') in stamps) return
  for (const name of ['jsconfig.json', 'tsconfig.json', 'package.json'])
    stampConfig(join(folder, name), stamps)
  stampConfigs(dirname(folder), stamps)
}

function stampConfig(path: string, stamps: Stamps): void {
  if (path in stamps) return
  stamps[path] = stampOf(path)
  if (stamps[path] === '' || basename(path) === 'package.json') return
  try {
    const bases = /"extends"\s*:\s*("[^"]*"|\[[^\]]*\])/.exec(readFileSync(path, 'utf8'))?.[1] ?? ''
    for (const [, base = ''] of bases.matchAll(/"([^"]*)"/g)) {
      const file = resolve(dirname(path), base)
      if (!base.startsWith('.')) stampConfig(createRequire(path).resolve(base), stamps)
      else stampConfig(existsSync(file) || base.endsWith('.json') ? file : `${file}.json`, stamps)
    }
  } catch {
    // Ignore unreadable configs, because esbuild reports any that it needs.
  }
}
