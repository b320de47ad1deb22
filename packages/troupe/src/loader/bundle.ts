/** Bundles apps that Node.js cannot load as separate modules. */
import {
  build,
  type BuildFailure,
  type BuildOptions,
  type Plugin,
  type PluginBuild,
  transform,
} from 'esbuild'
import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, extname } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { conditions } from './conditions.ts'
import type { Projects } from './projects.ts'
import { LOADERS, type Scanned, underProject, watchedProjects } from './scan.ts'
import {
  isInstalled,
  isTypeScript,
  ownEntry,
  packageOf,
  REQUIRE_FOR,
  type Source,
  stampOf,
  type Stamps,
} from './snapshot.ts'

type Files = ReadonlyMap<string, Scanned>
type Packages = Pick<Source, 'imports' | 'requires'>

/** Decides whether the app must be bundled. It reads only the sources, so no module runs before the decision. */
export async function needsBundle(main: string, files: Files): Promise<boolean> {
  const fileAt = (url = ''): Scanned | undefined =>
    url.startsWith('file:') ? files.get(fileURLToPath(url)) : undefined
  const reach = (first: Scanned | undefined, next: (file: Scanned) => string[]): Scanned[] => {
    const found = new Set(first && [first])
    for (const file of found) for (const url of next(file)) found.add(fileAt(url) ?? file)
    return [...found]
  }
  const required = (file: Scanned): string[] => Object.values(file.requires)
  const loaded = (file: Scanned): string[] => [...file.statements, ...required(file)]
  const app = reach(files.get(main), (file) => [...Object.values(file.imports), ...required(file)])

  const packages = new Set<string>()
  for (const file of app) {
    // Bundle if `export *` re-exports a CommonJS file that uses `exports`, because Node.js needs that file's export
    // names before running it.
    const reexported = (code: string): Scanned[] =>
      Array.from(code.matchAll(EXPORT_ALL))
        .flatMap(([, specifier = '']) => fileAt(file.imports[specifier]) ?? [])
        .filter(({ format }) => format === 'commonjs')
    if (reexported(file.contents).length > 0)
      for (const target of reexported(await withoutComments(file)))
        if (/\bexports\b/.test(await withoutComments(target))) return true
    for (const url of required(file)) {
      const modules = reach(fileAt(url), loaded).filter(({ format }) => format === 'module')
      // Node.js refuses a `require` of an ES module that is still being evaluated.
      if (modules.some((module) => reach(module, loaded).includes(file))) return true
      for (const each of modules.flatMap(({ statements }) => statements))
        if (each.startsWith('file:') && !fileAt(each)) packages.add(fileURLToPath(each))
    }
  }
  return hasTopLevelAwait([...packages])
}

const EXPORT_ALL = /\bexport\s*\*\s*from\s*["']([^"']+)/g

async function withoutComments({ contents, loader }: Scanned): Promise<string> {
  const { code } = await transform(contents, {
    loader,
    minifyWhitespace: true,
    legalComments: 'none',
    tsconfigRaw: { compilerOptions: { experimentalDecorators: true } },
  }).catch(() => ({ code: contents }))
  return code
}

async function hasTopLevelAwait(paths: string[]): Promise<boolean> {
  const isFound = async (plugins: Plugin[]): Promise<boolean> => {
    const { errors = [] } = await build({
      entryPoints: paths.map((path, index) => ({ in: path, out: String(index) })),
      outdir: process.cwd(),
      supported: { 'top-level-await': false },
      plugins,
      ...bundling(),
    }).catch((error: Partial<BuildFailure>) => error)
    return errors.some(({ text }) => text.startsWith('Top-level await'))
  }
  // Only statically imported modules matter. But excluding dynamic imports costs a round trip to esbuild per import, so
  // first run the faster check that includes them.
  return paths.length > 0 && (await isFound([])) && isFound([SKIP_DYNAMIC_IMPORTS])
}

const SKIP_DYNAMIC_IMPORTS: Plugin = {
  name: 'skip-dynamic-imports',
  setup: (bundler) =>
    bundler.onResolve({ filter: /./ }, ({ kind }) =>
      kind === 'dynamic-import' ? { external: true } : undefined,
    ),
}

/**
 * Bundles the app's own files into one ES module that replaces `main`. Packages stay external, except for TypeScript
 * and JSON files.
 */
export async function bundle(main: string, files: Files, stamps: Stamps): Promise<Source> {
  const packages: Packages = { imports: {}, requires: {} }
  const projects = watchedProjects(stamps)
  const { outputFiles = [] } = await build({
    entryPoints: [main],
    outfile: `${main}.js`,
    target: `node${process.versions.node}`,
    sourcemap: 'inline',
    keepNames: true,
    define: { 'import.meta': '__troupeMeta' },
    banner: { js: `const require = ${REQUIRE_FOR}(${JSON.stringify(main)});` },
    plugins: [
      {
        name: 'packages',
        setup: (bundler) => externalizePackages(bundler, dirname(main), packages, projects),
      },
      { name: 'app-files', setup: (bundler) => readFiles(bundler, files, stamps, projects) },
    ],
    ...bundling(),
  })
  const code = outputFiles[0]?.text as string
  return { format: 'module', code, ...packages, names: [] }
}

function bundling(): BuildOptions {
  return {
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    mainFields: ['main'],
    conditions: conditions(),
    logLevel: 'silent',
  }
}

function externalizePackages(
  bundler: PluginBuild,
  folder: string,
  packages: Packages,
  projects: Projects,
): void {
  bundler.onResolve({ filter: /^[^./]/ }, async (request) => {
    const { path, kind, resolveDir, pluginData } = request
    if (pluginData === true || kind === 'entry-point' || isBuiltin(path)) return undefined
    const own = ownEntry(path)
    const alias = await projects.resolveAlias(bundler, request)
    const found =
      own ?? alias ?? (await bundler.resolve(path, { kind, resolveDir, pluginData: true })).path
    if (found === '') return kind === 'import-statement' ? undefined : { external: true }
    const isAlias = !isInstalled(found) && packageOf(dirname(found)) === packageOf(resolveDir)
    if (!own && (isAlias || isTypeScript(found) || found.endsWith('.json')))
      return alias ? { path: alias } : undefined
    const [url, isRequired] = [pathToFileURL(found).href, kind.startsWith('require')]
    // Import the package by name, because monitoring agents hook packages by name. Use the package's path if resolving
    // the name from the entry's folder gives a different result.
    const atEntry = await bundler.resolve(path, { kind, resolveDir: folder, pluginData: true })
    if (atEntry.path !== found) return { path: isRequired ? found : url, external: true }
    packages[isRequired ? 'requires' : 'imports'][path] = url
    return { path, external: true }
  })
}

/** In the bundle, `import.meta` and `__dirname` must still refer to each original file. */
function readFiles(bundler: PluginBuild, files: Files, stamps: Stamps, projects: Projects): void {
  bundler.onLoad({ filter: /./, namespace: 'file' }, async ({ path, with: { type } }) => {
    stamps[path] ??= stampOf(path)
    const own = files.get(path)?.loader ?? LOADERS[extname(path)]
    if (own === undefined || type !== undefined) return undefined
    // `scan` does not follow computed import paths, so `files` may lack this file.
    const { loader, contents: text } =
      files.get(path) ??
      (await underProject(path, { contents: readFileSync(path, 'utf8'), loader: own }, projects))
    if (loader === 'json' || loader === 'text' || !/import\.meta|__dirname|__filename/.test(text))
      return { loader, contents: text }
    const meta = { url: pathToFileURL(path).href, filename: path, dirname: dirname(path) }
    const prefix = Object.entries({ __troupeMeta: meta, __filename: path, __dirname: meta.dirname })
      .filter(([name]) => !new RegExp(`(const|let|var|import)\\s+(\\{[^}]*)?${name}\\b`).test(text))
      .map(([name, value]) => `const ${name} = ${JSON.stringify(value)};`)
    // Put the prefix on the first line, to preserve line numbers.
    return { loader, contents: prefix.join('') + text.replace(/^#!/, '//') }
  })
}
