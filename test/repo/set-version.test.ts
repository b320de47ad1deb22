import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { root } from './repository.ts'

const FILES = [
  'package.json',
  'package-lock.json',
  'test/package.json',
  'docs/reference/installs.md',
  'docs/install.md',
  ...['packages', 'apps']
    .flatMap((parent) =>
      readdirSync(join(root, parent)).map((name) => `${parent}/${name}/package.json`),
    )
    .filter((file) => existsSync(join(root, file))),
]

const textsIn = (folder: string) =>
  Object.fromEntries(FILES.map((file) => [file, readFileSync(join(folder, file), 'utf8')]))

const checkout = textsIn(root)
const { version } = JSON.parse(checkout['package.json']!) as { version: string }

/** Runs the script in a copy of the files, which has no installed packages. */
function setVersion(text: string) {
  const copy = mkdtempSync(join(tmpdir(), 'troupe-version-'))
  onTestFinished(() => rmSync(copy, { recursive: true }))
  for (const path of [...FILES, 'scripts/set-version.mjs', 'scripts/lib'])
    cpSync(join(root, path), join(copy, path), { recursive: true })
  const { status, stderr } = spawnSync(process.execPath, ['scripts/set-version.mjs', text], {
    cwd: copy,
    encoding: 'utf8',
  })
  return { status, stderr, texts: textsIn(copy) }
}

it('set-version changes no file when it is given the current version', () => {
  expect(setVersion(version), `run: npm run set-version -- ${version}`).toEqual({
    status: 0,
    stderr: '',
    texts: checkout,
  })
})

it.each(['987.0.1', '987.10.0-dev'])(
  'set-version %s changes only the version in the manifests, the lock file and the install docs',
  (next) => {
    const { texts } = setVersion(next)

    for (const file of FILES) {
      expect(texts[file], file).toContain(next)
      expect(texts[file]!.replaceAll(next, version), file).toBe(checkout[file])
      const own = texts[file]!.match(/"(troupe|@troupe\/[a-z-]+)": "\d.*|troupe[\w.-]*\.tgz/g) ?? []
      expect(own.filter((each) => !each.includes(next))).toEqual([])
      if (file.endsWith('.json') && file !== 'test/package.json')
        expect(JSON.parse(texts[file]!).version, file).toBe(next)
    }
    const { packages } = JSON.parse(texts['package-lock.json']!)
    for (const folder of ['', 'packages/crdt', 'apps/ad-server'])
      expect(packages[folder].version, folder).toBe(next)
  },
)

it.each(['', '1.2', 'v1.2.3', '1.2.3-beta'])(
  'set-version rejects the invalid version "%s", and changes no file',
  (text) => {
    expect(setVersion(text)).toEqual({
      status: 2,
      stderr: expect.stringContaining(`"${text}" is not X.Y.Z or X.Y.Z-dev`),
      texts: checkout,
    })
  },
)
