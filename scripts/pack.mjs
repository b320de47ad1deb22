// Assembles lib/, the code of the `troupe` tarball: all workspaces as one package, with relative
// imports between them. npm runs this for `npm pack` and for an install from git, unless `ignore-scripts` is set.
// `npm run prepare` always runs it.
// The sources are packed at their paths in the checkout, which the manual links to.
//   --manifest   instead, copies the workspaces' entries and dependencies into the root package.json
//   --check      instead, fails if that would change anything
import './lib/node-version.mjs'
import * as fs from 'node:fs'
import { basename, dirname, join, posix, relative, sep } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { build } from './lib/build.mjs'
import { root, tools } from './lib/run.mjs'
import { setUp } from './setup.mjs'

const read = (folder) => JSON.parse(fs.readFileSync(join(root, folder, 'package.json'), 'utf8'))
const folders = [
  ...fs.readdirSync(join(root, 'packages')).map((name) => `packages/${name}`),
  'apps/ad-server',
]
const workspaces = folders.map((folder) => ({ folder, ...read(folder) }))

if (process.argv.includes('--manifest')) {
  fs.writeFileSync(join(root, 'package.json'), `${JSON.stringify(manifest(), null, 2)}\n`)
} else if (process.argv.includes('--check')) {
  if (!isDeepStrictEqual(manifest(), read('.'))) {
    console.log(
      'package.json is out of date; run node scripts/pack.mjs --manifest, then npm install',
    )
    process.exitCode = 1
  }
} else if (process.env.npm_command !== 'ci') {
  // During an install, the packages that the package manager chose stay, if they include the compiler.
  if (process.env.npm_command?.startsWith('run') || !fs.existsSync(tools.tsc)) await setUp()
  await build()
  assemble()
}

/**
 * Leaves out optional dependencies. pnpm refuses an install script that a project has not listed, so `bufferutil`
 * would break the install of existing projects. It is an optional peer, which `troupe init` adds.
 */
function manifest() {
  const [exports, bin, dependencies] = [{}, {}, {}]
  for (const [entry, target] of Object.entries(read('packages/troupe').exports)) {
    exports[entry] = target.default?.replace('./', './lib/packages/troupe/') ?? target
  }
  for (const workspace of workspaces) {
    for (const [name, file] of Object.entries(workspace.bin ?? {}))
      bin[name] = posix.join('lib', workspace.folder, file)
    for (const [name, range] of Object.entries(workspace.dependencies ?? {})) {
      if (!workspaces.some((each) => each.name === name))
        dependencies[name] ??= range.replace(/^\d/, '^$&')
    }
  }
  return { ...read('.'), bin, exports, dependencies }
}

function assemble() {
  const entries = new Map()
  for (const { name, folder, exports = {} } of workspaces) {
    for (const [entry, target] of Object.entries(exports)) {
      if (target.default) entries.set(posix.join(name, entry), posix.join(folder, target.default))
    }
  }
  fs.rmSync(join(root, 'lib'), { recursive: true, force: true })
  for (const file of workspaces.flatMap(filesOf)) {
    const target = join(root, 'lib', file)
    fs.cpSync(join(root, file), target)
    if (file.endsWith('.map')) pointAtSources(target)
    if (!/\/dist\/.*\.(js|d\.ts)$/.test(file)) continue
    const text = fs
      .readFileSync(target, 'utf8')
      .replaceAll(/(from |import\(?\s*)(['"])(@troupe\/[\w/-]+)\2/g, (whole, before, quote, name) =>
        entries.has(name)
          ? `${before}${quote}./${posix.relative(posix.dirname(file), entries.get(name))}${quote}`
          : whole,
      )
    fs.writeFileSync(target, text)
  }
  // Lets the runtime tell this copy from that of the @troupe/* packages.
  const marked = join(root, 'lib/packages/actor/dist/runtime/system/mixed-installs.js')
  fs.writeFileSync(
    marked,
    fs.readFileSync(marked, 'utf8').replace("= '@troupe/actor'", "= 'troupe'"),
  )
  fs.cpSync(join(root, 'examples'), join(root, 'lib/examples'), {
    recursive: true,
    // Leaves out what a run in the checkout has left, and the checkout's own compiler settings.
    filter: (path) => !/^(\..*|node_modules|tsconfig\.json)$/.test(basename(path)),
  })
  // Node.js decodes the exports of the nearest manifest for each import, so a short one makes a node start sooner.
  // It also lets bundlers drop the CRDTs that a page does not use.
  const runtime = ['actor', 'cluster', 'crdt', 'persistence', 'replicator', 'sharding', 'storage']
  const ofTroupe = ['client', 'entity', 'node', 'record', 'server'].map(
    (name) => `troupe/dist/${name}`,
  )
  for (const folder of [...runtime, ...ofTroupe])
    fs.writeFileSync(
      join(root, 'lib/packages', folder, 'package.json'),
      `{ "type": "module", "sideEffects": ${folder !== 'crdt'} }\n`,
    )
}

/** Makes a source map in lib/ name the sources outside it. */
function pointAtSources(path) {
  const map = JSON.parse(fs.readFileSync(path, 'utf8'))
  const original = dirname(join(root, relative(join(root, 'lib'), path)))
  const sources = map.sources.map((source) =>
    relative(dirname(path), join(original, source)).replaceAll(sep, '/'),
  )
  fs.writeFileSync(path, JSON.stringify({ ...map, sources }))
}

function filesOf({ folder, files = ['dist'] }) {
  const under = (path) =>
    fs.statSync(join(root, path)).isFile()
      ? [path]
      : fs.readdirSync(join(root, path)).flatMap((name) => under(`${path}/${name}`))
  return files
    .filter((name) => !name.startsWith('!') && !['src', 'README.md'].includes(name))
    .flatMap((name) => under(`${folder}/${name}`))
    .filter((file) => !/\/dist\/.*\.test(-support)?\./.test(file))
}
