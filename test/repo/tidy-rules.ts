import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Visitor, parseSync } from 'rolldown/utils'
import { isEdge } from './edge-files.ts'
import { root } from './repository.ts'
import { layerViolation, runsInBrowsers } from './troupe-layers.ts'

/** A source file of the repository: its path from the root with `/`, and its text. */
export interface SourceFile {
  readonly path: string
  readonly text: string
}

/**
 * The architecture, as a table: which packages, own and foreign, each workspace may import. README
 * and docs quote it; what is not listed is refused.
 */
export const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  'packages/crdt': [],
  'packages/actor': ['pino', 'nanoid', '@exodus/bytes'],
  'packages/cluster': ['@troupe/actor', '@troupe/crdt', 'ws'],
  'packages/storage': ['@troupe/actor'],
  'packages/replicator': ['@troupe/actor', '@troupe/cluster', '@troupe/crdt', '@troupe/storage'],
  'packages/sharding': [
    '@troupe/actor',
    '@troupe/cluster',
    '@troupe/crdt',
    '@troupe/replicator',
    '@troupe/storage',
  ],
  'packages/persistence': ['@troupe/actor', '@troupe/storage'],
  'packages/testkit': ['@troupe/actor', '@troupe/cluster', 'vitest'],
  'packages/troupe': declaredBy('packages/troupe'),
  'apps/ad-server': declaredBy('apps/ad-server'),
  'apps/ad-counter': declaredBy('apps/ad-counter'),
}

/** The top layers may import whatever their manifest declares. */
function declaredBy(workspace: string): readonly string[] {
  const manifest = JSON.parse(readFileSync(join(root, workspace, 'package.json'), 'utf8'))
  return Object.keys({
    ...manifest.dependencies,
    ...manifest.devDependencies,
    ...manifest.peerDependencies,
  })
}

/** What single files may import beyond that: entries of their own, so that nobody loads it who did not ask. */
const ENTRY_MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  'packages/actor/src/opentelemetry.ts': ['@opentelemetry/api'],
  'packages/actor/src/prometheus.ts': [],
}

/** Files named after a database may load its driver. Only files of the same database may import them. */
function extraImportsOf(path: string): readonly string[] | undefined {
  if (/^packages\/(persistence|replicator)\/.*\/lmdb-[a-z-]+\.ts$/.test(path)) return LMDB
  if (/^packages\/(persistence|replicator)\/.*\/postgres-[a-z-]+\.ts$/.test(path)) return PG
  return ENTRY_MAY_IMPORT[path]
}

const LMDB = ['lmdb']
const PG = ['pg']

const EDGE_MODULES =
  /^(node:)?(fs|net|http|https|http2|tls|dgram|dns|child_process|cluster|worker_threads|timers|perf_hooks|readline|os)(\/|$)/

const FORBIDDEN_GLOBALS = new Set([
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'fetch',
  'WebSocket',
])

const FORBIDDEN_MEMBERS: ReadonlyMap<string, ReadonlySet<string>> = new Map([
  ['Date', new Set(['now'])],
  ['Math', new Set(['random'])],
  ['performance', new Set(['now', 'timeOrigin'])],
  ['crypto', new Set(['randomUUID', 'getRandomValues'])],
  ['process', new Set(['hrtime', 'nextTick'])],
])

const EXPORTED_WEAK_TABLE = /^export (const|let) \w+: Weak(Map|Set)\b/gm

const RANDOM_IMPORTS = new Set([
  'randomBytes',
  'randomUUID',
  'randomInt',
  'getRandomValues',
  'webcrypto',
])

/** All violations of the house rules in `files`, as `path:line: sentence`. */
export function violations(files: readonly SourceFile[]): string[] {
  return [...files.flatMap(violationsIn), ...cycles(files)]
}

function violationsIn(file: SourceFile): string[] {
  const found: string[] = []
  const report = (offset: number, sentence: string): void => {
    found.push(`${file.path}:${lineAt(file.text, offset)}: ${sentence}`)
  }
  const { errors, module, program } = parsed(file)
  for (const error of errors) report(0, `cannot be parsed: ${error.message}`)
  for (const request of importsOf(file)) checkImport(file, request, report)
  for (const { start, entries } of module.staticExports) {
    for (const { importName, exportName } of entries) {
      const isAlias = file.path.startsWith('packages/troupe/src/layers/')
      if (!isAlias && (importName.kind === 'AllButDefault' || importName.kind === 'All'))
        report(start, 'export * hides what is public; name the exports')
      if (exportName.kind === 'Default' && isShipped(file) && !file.path.endsWith('/app.ts'))
        report(start, 'default export; give it a name')
    }
  }
  for (const { index } of isShipped(file) ? file.text.matchAll(EXPORTED_WEAK_TABLE) : [])
    report(index, 'an exported WeakMap or WeakSet hides state; use a field, parameter or extension')
  if (isShipped(file) && !isEdge(file.path)) checkGlobals(program, report)
  return found
}

const parsedBefore = new WeakMap<SourceFile, ReturnType<typeof parseSync>>()

function parsed(file: SourceFile): ReturnType<typeof parseSync> {
  const before = parsedBefore.get(file)
  if (before !== undefined) return before
  const result = parseSync(file.path, file.text)
  parsedBefore.set(file, result)
  return result
}

type Report = (offset: number, sentence: string) => void

interface ImportRequest {
  readonly module: string
  readonly start: number
  readonly names: readonly string[]
  readonly isType: boolean
}

function importsOf(file: SourceFile): ImportRequest[] {
  const { module } = parsed(file)
  const fromImports = module.staticImports.map(({ moduleRequest, entries, start }) => ({
    module: moduleRequest.value,
    start,
    names: entries.map(({ importName }) => importName.name ?? ''),
    isType: entries.length > 0 && entries.every(({ isType }) => isType),
  }))
  const fromExports = module.staticExports.flatMap(({ entries, start }) =>
    entries.flatMap(({ moduleRequest, isType }) =>
      moduleRequest === null ? [] : [{ module: moduleRequest.value, start, names: [], isType }],
    ),
  )
  const dynamic = module.dynamicImports
    .filter(({ moduleRequest }) => /['"]/.test(file.text.charAt(moduleRequest.start)))
    .map(({ moduleRequest, start }) => ({
      module: file.text.slice(moduleRequest.start, moduleRequest.end).replace(/^['"`]|['"`]$/g, ''),
      start,
      names: [],
      isType: false,
    }))
  return [...fromImports, ...fromExports, ...dynamic]
}

function checkImport(file: SourceFile, request: ImportRequest, report: Report): void {
  const workspace = workspaceOf(file.path)
  const allowed = MAY_IMPORT[workspace]
  if (allowed === undefined || file.path.includes('/template/')) return
  const { module, start } = request
  if (request.isType && module.startsWith('node:') && workspace !== 'packages/crdt') return
  if (module.startsWith('.')) {
    if (!resolved(file.path, module).startsWith(`${workspace}/`))
      report(start, `${module} leaves ${workspace}; import the other package by its name`)
    const upward = layerViolation(file.path, resolved(file.path, module))
    if (isShipped(file) && upward !== undefined) report(start, `${module}: ${upward}`)
    const extra = extraImportsOf(resolved(file.path, module))
    if (isShipped(file) && extra !== undefined && extra !== extraImportsOf(file.path))
      report(
        start,
        `${module} is an entry of its own, with optional dependencies; move what you need to another file`,
      )
    return
  }
  if (
    /^(node:|[a-z_]+$)/.test(module) &&
    (module.startsWith('node:') || EDGE_MODULES.test(module))
  ) {
    if (!isShipped(file)) return
    if (runsInBrowsers(file.path))
      return report(
        start,
        `${module}: this file runs in a browser too; move the import to a folder above client/, or take it from the platform`,
      )
    if (isEdge(file.path)) return
    if (EDGE_MODULES.test(module))
      report(start, `${module} is the outside world; take it from the platform`)
    const drawn = request.names.find((name) => RANDOM_IMPORTS.has(name))
    if (drawn !== undefined) report(start, `${drawn} is chance; take it from the platform`)
    if (workspace === 'packages/crdt')
      report(start, `${module}: this package runs in a browser too; use what both have`)
    return
  }
  const name = packageOf(module)
  if (!isShipped(file) && ['vitest', 'fast-check', 'msgpackr'].includes(name)) return
  if (`@troupe/${workspace.split('/')[1]}` === name)
    report(start, `${workspace} imports itself by name; use a relative path`)
  else if (!allowed.includes(name) && extraImportsOf(file.path)?.includes(name) !== true)
    report(
      start,
      `${workspace} may not import ${name}; move the code to a package that may, or add a new dependency to MAY_IMPORT in test/repo/tidy-rules.ts`,
    )
}

function checkGlobals(program: ReturnType<typeof parseSync>['program'], report: Report): void {
  const declared = new Set<string>()
  const used: { readonly name: string; readonly start: number }[] = []
  const members = new Set<number>()
  new Visitor({
    ImportSpecifier: ({ local }) => void declared.add(local.name),
    FunctionDeclaration: ({ id }) => void (id && declared.add(id.name)),
    VariableDeclarator: ({ id, init }) => {
      if (id.type === 'Identifier') declared.add(id.name)
      if (id.type === 'ObjectPattern' && init?.type === 'Identifier') {
        if (init.name === 'globalThis' || FORBIDDEN_MEMBERS.has(init.name)) {
          report(
            init.start,
            `parts of ${init.name} taken apart; time and chance come from the platform`,
          )
        }
      }
    },
    MemberExpression: ({ object, property, computed }) => {
      if (!computed) members.add(property.start)
      if (object.type !== 'Identifier' || computed || property.type !== 'Identifier') return
      const isForbidden =
        FORBIDDEN_MEMBERS.get(object.name)?.has(property.name) === true ||
        (object.name === 'globalThis' && FORBIDDEN_GLOBALS.has(property.name))
      if (isForbidden)
        report(object.start, `${object.name}.${property.name}: take it from the platform`)
    },
    Property: ({ key, computed, shorthand }) => {
      if (!computed && !shorthand) members.add(key.start)
    },
    NewExpression: ({ callee, arguments: args, start }) => {
      if (callee.type === 'Identifier' && callee.name === 'Date' && args.length === 0) {
        report(start, 'new Date() reads the clock; take it from the platform')
      }
    },
    CallExpression: ({ callee, start }) => {
      if (callee.type === 'Identifier' && callee.name === 'Date')
        report(start, 'Date() reads the clock; take it from the platform')
      if (callee.type === 'Identifier') used.push({ name: callee.name, start: callee.start })
    },
    Identifier: ({ name, start }) => {
      if (FORBIDDEN_GLOBALS.has(name)) used.push({ name, start })
    },
  }).visit(program)
  const reported = new Set<number>()
  for (const { name, start } of used) {
    if (
      !FORBIDDEN_GLOBALS.has(name) ||
      declared.has(name) ||
      members.has(start) ||
      reported.has(start)
    )
      continue
    reported.add(start)
    report(start, `${name}: take it from the platform`)
  }
}

/** The cell, the system and what they own refer to each other's types. No public type is declared here. */
const ACTOR_RUNTIME = 'packages/actor/src/runtime/'

function mayTypesCycle(from: string, to: string): boolean {
  return (
    !/^(packages|apps)\//.test(from) || [from, to].every((path) => path.startsWith(ACTOR_RUNTIME))
  )
}

/** Import cycles between files. In packages and apps, type imports count too. */
function cycles(files: readonly SourceFile[]): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]))
  const graph = new Map(
    files.map((file) => [
      file.path,
      importsOf(file)
        .filter(
          ({ module, isType }) =>
            module.startsWith('.') &&
            !(isType && mayTypesCycle(file.path, resolved(file.path, module))),
        )
        .map(({ module }) => resolved(file.path, module))
        .filter((path) => byPath.has(path)),
    ]),
  )
  const found: string[] = []
  const done = new Set<string>()
  const walk = (path: string, trail: readonly string[]): void => {
    const at = trail.indexOf(path)
    if (at >= 0) {
      found.push(
        `${path}:1: import cycle: ${[...trail.slice(at), path].join(' -> ')}; move what they share to a file of its own`,
      )
      return
    }
    if (done.has(path)) return
    for (const next of graph.get(path) ?? []) walk(next, [...trail, path])
    done.add(path)
  }
  for (const path of graph.keys()) walk(path, [])
  return found
}

/** Tests and their support may use what they like; what ships may not. */
function isShipped({ path }: SourceFile): boolean {
  return /^(packages|apps)\/[^/]+\/src\//.test(path) && !/\.(test|test-support)\.ts$/.test(path)
}

function workspaceOf(path: string): string {
  return path.split('/').slice(0, 2).join('/')
}

function packageOf(module: string): string {
  return module
    .split('/')
    .slice(0, module.startsWith('@') ? 2 : 1)
    .join('/')
}

function resolved(from: string, module: string): string {
  const parts = from.split('/').slice(0, -1)
  for (const part of module.split('/')) {
    if (part === '..') parts.pop()
    else if (part !== '.') parts.push(part)
  }
  return parts.join('/')
}

function lineAt(text: string, offset: number): number {
  return text.slice(0, offset).split('\n').length
}
