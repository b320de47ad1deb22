import { build, type BuildFailure, type Message, type Plugin } from 'esbuild'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createRequire, isBuiltin } from 'node:module'
import { dirname, extname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { TroupeError } from '../errors.ts'

/**
 * Bundles the app's own files into `outfile`; packages stay where they are. The bundle is a snapshot, so
 * a node can restart on the last good version while the sources are broken. `onSource` hears of each
 * file before it is read, also in a build that fails.
 */
export async function compile(
  entry: string,
  outfile: string,
  onSource: (path: string) => void = () => {},
): Promise<void> {
  if (!existsSync(entry))
    throw new TroupeError(
      'START_FAILED',
      `${entry} does not exist; name the file of your app, or create one with troupe init`,
    )
  try {
    await build({
      entryPoints: [resolve(entry)],
      outfile,
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: `node${process.versions.node}`,
      // Resolves packages as Node.js does.
      mainFields: ['main'],
      conditions: process.execArgv.flatMap((flag) => /^--conditions=(.+)/.exec(flag)?.[1] ?? []),
      sourcemap: 'inline',
      keepNames: true,
      logLevel: 'silent',
      define: { 'import.meta': '__troupeMeta' },
      banner: {
        js: `const require = process.getBuiltinModule('module').createRequire(${JSON.stringify(resolve(entry))});`,
      },
      plugins: [externalPackages, sourcesInPlace(onSource)],
    })
  } catch (error) {
    const { errors } = error as Partial<BuildFailure>
    if (errors === undefined) throw error
    throw new TroupeError('START_FAILED', errors.slice(0, 5).map(describe).join('\n'))
  }
}

function describe({ location, text }: Message): string {
  if (location === null) return text
  return `${location.file}:${location.line}:${location.column + 1}: ${text}\n  ${location.lineText.slice(0, 200)}`
}

const externalPackages: Plugin = {
  name: 'external-packages',
  setup(bundler) {
    bundler.onResolve({ filter: /^[^./]/ }, async ({ path, kind, resolveDir, pluginData }) => {
      if (pluginData === true || kind === 'entry-point' || isBuiltin(path)) return undefined
      const own = ownEntry(path)
      const found =
        own ?? (await bundler.resolve(path, { kind, resolveDir, pluginData: true })).path
      // TypeScript behind a path alias or in a linked workspace has to be compiled too.
      if (own === undefined && (found === '' || /\.([cm]?tsx?|json)$/.test(found))) return undefined
      return {
        path: kind.startsWith('require') ? found : pathToFileURL(found).href,
        external: true,
      }
    })
  },
}

/** The app uses the copy of Troupe that runs it. */
function ownEntry(specifier: string): string | undefined {
  try {
    return /^@?troupe(\/|$)/.test(specifier)
      ? createRequire(import.meta.url).resolve(specifier)
      : undefined
  } catch {
    return undefined
  }
}

/** Keeps `import.meta` and `__dirname` pointing at each source file, not at the bundle. */
function sourcesInPlace(onSource: (path: string) => void): Plugin {
  return {
    name: 'sources-in-place',
    setup(bundler) {
      bundler.onLoad({ filter: /./, namespace: 'file' }, async ({ path }) => {
        onSource(path)
        const loader = /^\.[cm]?([jt]sx?)$/.exec(extname(path))?.[1] as 'ts' | undefined
        const text = await readFile(path, 'utf8')
        if (loader === undefined || !/import\.meta|__dirname|__filename/.test(text))
          return undefined
        const meta = { url: pathToFileURL(path).href, filename: path, dirname: dirname(path) }
        const names = { __troupeMeta: meta, __filename: path, __dirname: meta.dirname }
        const prefix = Object.entries(names)
          .filter(
            ([name]) => !new RegExp(`(const|let|var|import)\\s+(\\{[^}]*)?${name}\\b`).test(text),
          )
          .map(([name, value]) => `const ${name} = ${JSON.stringify(value)};`)
        // On the first line, so that line numbers stay.
        return { loader, contents: prefix.join('') + text.replace(/^#!/, '//') }
      })
    },
  }
}
