// npm run set-version -- X.Y.Z[-dev]
// Writes the version into the manifests, the lock file, and the names of the tarballs in the manual.
import './lib/node-version.mjs'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './lib/run.mjs'

const VERSION = /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-dev)?$/
const TARBALL = /\b(troupe(?:-[a-z]+)*)-\d+\.\d+\.\d+(?:-dev)?\.tgz/g
const PAGES = ['docs/install.md', 'docs/reference/installs.md']

const version = process.argv.slice(2).join(' ')
if (!VERSION.test(version)) {
  console.error(
    `set-version: "${version}" is not X.Y.Z or X.Y.Z-dev; write it as in: npm run set-version -- 1.2.0-dev`,
  )
  process.exit(2)
}

/** The folders that share the version, as the lock file names them. */
const versioned = ['', ...workspacesIn('packages'), ...workspacesIn('apps')]
const names = versioned.map((folder) => JSON.parse(read(join(folder, 'package.json'))).name)
const folders = [...versioned, 'test']

// Nothing is written until every file has been read.
const texts = [
  ...folders.map((folder) =>
    editedJson(join(folder, 'package.json'), (manifest) => update(manifest, folder)),
  ),
  editedJson('package-lock.json', (lock) => {
    lock.version = version
    for (const folder of folders) update(lock.packages[folder], folder)
  }),
  ...PAGES.map((page) => [page, read(page).replaceAll(TARBALL, `$1-${version}.tgz`)]),
]
for (const [file, text] of texts) writeFileSync(join(root, file), text)
console.log(`The version is ${version}.`)

/** Updates a manifest, or its copy in the lock file. */
function update(manifest, folder) {
  if (versioned.includes(folder)) manifest.version = version
  for (const field of Object.keys(manifest).filter((key) => /dependencies$/i.test(key)))
    for (const name of names) if (name in manifest[field]) manifest[field][name] = version
}

function workspacesIn(parent) {
  return readdirSync(join(root, parent))
    .map((name) => `${parent}/${name}`)
    .filter((folder) => existsSync(join(root, folder, 'package.json')))
}

function editedJson(file, edit) {
  const json = JSON.parse(read(file))
  edit(json)
  return [file, `${JSON.stringify(json, null, 2)}\n`]
}

function read(file) {
  return readFileSync(join(root, file), 'utf8')
}
