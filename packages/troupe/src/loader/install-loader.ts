import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import Module, { createRequire, isBuiltin, register } from 'node:module'
import type {
  LoadFnOutput,
  LoadHookContext,
  ResolveFnOutput,
  ResolveHookContext,
} from 'node:module'
import { dirname, extname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { compileFunction } from 'node:vm'
import { addHook } from 'pirates'
import { isInstalled, REQUIRE_KEY } from './snapshot.ts'
import { agreesWith, parseJson, pathOf, Sources, type Version } from './sources.ts'

/** Makes `import` and `require` in this thread load the app's files from `version`. Resolves with the entry's path. */
export async function installLoader(version: Version): Promise<string> {
  const sources = new Sources(version, !HAS_SYNC_HOOKS)
  Object.defineProperty(globalThis, Symbol.for(REQUIRE_KEY), {
    value: (path: string, native = createRequire(path)) => requireFor(sources, path, native),
  })
  if (HAS_SYNC_HOOKS) registerSyncHooks(sources)
  else await registerThreadHooks(sources, version)
  return sources.entry
}

/** Starts the module hooks' thread early, if needed, to speed up `installLoader`. */
export function prepareLoader(): void {
  if (HAS_SYNC_HOOKS) return
  register(`data:text/javascript,${encodeURIComponent(`import ${JSON.stringify(HOOKS)}`)}`)
}

const HOOKS = new URL(`module-hooks${extname(import.meta.url)}`, import.meta.url).href

async function registerThreadHooks(sources: Sources, version: Version): Promise<void> {
  register(HOOKS, { data: version })
  addHook((code, path) => sources.get(path, 'require')?.code ?? code, {
    extensions: ['.js', '.cjs', '.mjs', '.jsx', '.ts', '.cts', '.mts', '.tsx', '.json'],
    ignoreNodeModules: false,
    // This hook skips JSON files, but still calls `sources.get` so that the launcher watches them.
    matcher: (path) => (sources.get(path, 'require')?.format ?? 'json') !== 'json',
  })
  // When `require` loads an ES module, that module's imports bypass the hooks of `register`. So import each such module
  // now, to resolve its imports through the hooks. To keep the module from running yet, precede it with an import that
  // throws.
  for (const url of sources.requiredModules) {
    const first = typeof version === 'string' ? writeStandIn(url, dirname(version)) : url
    const code = `import 'data:text/javascript,throw 0'; import ${JSON.stringify(first)}`
    await import(`data:text/javascript,${encodeURIComponent(code)}`).catch(() => {})
  }
}

/**
 * Maps a module's path to a stand-in file that re-exports the module. Without synchronous module hooks, `require` needs
 * an existing file, and the original file may have been deleted.
 */
const standIns = new Map<string, string>()

function writeStandIn(url: string, scratch: string): string {
  // Write the stand-in under node_modules, where files are neither compiled nor watched.
  const file = join(scratch, 'node_modules', `${process.pid}-${standIns.size}.mjs`)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, `export * as namespace from ${JSON.stringify(url)}`)
  standIns.set(pathOf(url), file)
  return pathToFileURL(file).href
}

/**
 * Whether this Node.js version has a usable `registerHooks`. Earlier implementations change how CommonJS packages load.
 */
const HAS_SYNC_HOOKS = ((): boolean => {
  const [major = 0, minor = 0, patch = 0] = process.versions.node.split('.').map(Number)
  const since = ({ 22: 22_003, 24: 11_001, 25: 1_000 } as Record<number, number>)[major]
  return major > 25 || minor * 1_000 + patch >= (since ?? Infinity)
})()

/** The argument of `registerHooks`, which the Node.js 20 types lack. */
interface SyncHooks {
  resolve(
    specifier: string,
    context: ResolveHookContext,
    next: (specifier: string, context: ResolveHookContext) => ResolveFnOutput,
  ): ResolveFnOutput
  load(
    url: string,
    context: LoadHookContext,
    next: (url: string, context: LoadHookContext) => LoadFnOutput,
  ): LoadFnOutput
}

function registerSyncHooks(sources: Sources): void {
  const kindOf = ({ conditions }: { conditions: Iterable<string> }): 'import' | 'require' =>
    [...conditions].includes('require') ? 'require' : 'import'
  ;(Module as unknown as { registerHooks(hooks: SyncHooks): void }).registerHooks({
    resolve(specifier, context, next) {
      const [parent, kind] = [context.parentURL, kindOf(context)]
      const known = sources.lookUp(specifier, parent, kind)
      if (known !== undefined && sources.has(known)) return { url: known, shortCircuit: true }
      try {
        const result = next(specifier, context)
        if (known === undefined || agreesWith(known, result.url)) return result
      } catch (error) {
        if (known === undefined)
          return { url: sources.search(specifier, parent, kind, error), shortCircuit: true }
      }
      return next(kind === 'import' ? known : pathOf(known), context)
    },
    load(url, context, next) {
      if (kindOf(context) === 'import') {
        const source = sources.moduleAt(url)
        if (source !== undefined) return { format: 'module', source, shortCircuit: true }
      } else if (url.startsWith('file:')) {
        const { format, code = '' } = sources.get(pathOf(url), 'require') ?? {}
        if (format === 'module' || format === 'commonjs')
          return { format, source: code, shortCircuit: true }
      }
      return next(url, context)
    },
  })
}

function requireFor(sources: Sources, from: string, native: NodeJS.Require): NodeJS.Require {
  const parent = pathToFileURL(from).href
  sources.addRequirer(from)
  const resolve = (specifier: string, options?: { paths?: string[] }): string => {
    if (options !== undefined || isBuiltin(specifier)) return native.resolve(specifier, options)
    const known = sources.lookUp(specifier, parent, 'require')
    try {
      return known === undefined ? native.resolve(specifier) : pathOf(known)
    } catch (error) {
      return pathOf(sources.search(specifier, parent, 'require', error))
    }
  }
  const require = (specifier: string): unknown => {
    if (isBuiltin(specifier)) return native(specifier)
    const path = resolve(specifier)
    const cached = native.cache[path]
    const source = cached ? undefined : sources.get(path, 'require')
    const isGone = !HAS_SYNC_HOOKS && !existsSync(path)
    if (cached && isGone) return cached.exports
    const standIn = isGone ? standIns.get(path) : undefined
    if (standIn !== undefined) return (native(standIn) as { namespace: unknown }).namespace
    // Require packages by name, because monitoring agents hook them by name.
    if (source === undefined && isInstalled(path) && resolvesTo(native, specifier, path))
      return native(specifier)
    if (source === undefined || source.format === 'module') return native(path)
    if (source.format === 'commonjs' && !isGone) return native(path)

    const module = Object.assign(new Module(path), { filename: path })
    if (source.format === 'json') module.exports = parseJson(path, source.code)
    if (source.format === 'text') module.exports = source.code
    native.cache[path] = module
    if (source.format === 'commonjs') {
      const names = ['exports', 'require', 'module', '__filename', '__dirname']
      const run = compileFunction(source.code, names, { filename: path })
      run.call(module.exports, module.exports, createRequire(path), module, path, dirname(path))
    }
    module.loaded = true
    return module.exports
  }
  return Object.assign(require, native, { resolve: Object.assign(resolve, native.resolve) })
}

function resolvesTo(native: NodeJS.Require, specifier: string, path: string): boolean {
  try {
    return native.resolve(specifier) === path
  } catch {
    return false
  }
}
