// npm run pack:runtime -- DIR
// Writes the tarballs of the runtime packages to DIR, and prints the command that installs them.
import './lib/node-version.mjs'
import { execSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { build } from './lib/build.mjs'
import { root } from './lib/run.mjs'
import { setUp } from './setup.mjs'

const RUNTIME = ['actor', 'crdt', 'cluster', 'storage', 'replicator', 'sharding', 'testkit']

const args = process.argv.slice(2)
if (args.length !== 1 || /^(-|$)/.test(args[0]))
  refuse('name one folder for the tarballs, as in: npm run pack:runtime -- ../my-app/vendor')
// npm runs scripts in the root, and passes the folder of its caller as INIT_CWD.
const folder = resolve(process.env.INIT_CWD ?? '.', args[0])
try {
  mkdirSync(folder, { recursive: true })
} catch (error) {
  refuse(`cannot create ${folder} (${error.code}); name another folder`)
}

await setUp()
await build()
const workspaces = RUNTIME.map((name) => `--workspace=packages/${name}`).join(' ')
const packed = execSync(`npm pack --json ${workspaces}`, {
  cwd: root,
  env: { ...process.env, npm_config_pack_destination: folder },
  timeout: 600_000,
})
// From version 12 on, npm prints an object in place of an array.
const tarballs = Object.values(JSON.parse(packed)).map(({ filename }) => join(folder, filename))
console.error(`Wrote ${tarballs.length} tarballs to ${folder}. In your project, run:`)
console.log(`npm install ${tarballs.map(quoted).join(' ')}`)

function quoted(path) {
  if (process.platform === 'win32') return `"${path}"`
  return /^[\w/.-]+$/.test(path) ? path : `'${path.replaceAll("'", String.raw`'\''`)}'`
}

function refuse(problem) {
  console.error(`pack:runtime: ${problem}`)
  process.exit(2)
}
