// The pinned packages of the alternatives, and the folder of one run. Both are under TMPDIR.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { flags, refuse } from './flags.mjs'

export const PEERS = ['workerd@1.20261211.1', 'fastify@5.12.10', 'pg@8.23.1']

/** This machine cannot run a side or a case. It is skipped with a note, and does not fail. */
export class Missing extends Error {}

const troupePackage = join(import.meta.dirname, '../../../packages/troupe')
const peers = join(
  tmpdir(),
  `troupe-comparison-${createHash('sha256').update(PEERS.join()).digest('hex').slice(0, 8)}`,
)
const cleanups = []
let temp

/** `cleanup` runs at exit, before the folder of the run is removed. */
export const atExit = (cleanup) => cleanups.push(cleanup)

/** Installs the peers once, without their install scripts, and copies the apps to where they can import them. */
export function prepare() {
  if (process.platform !== 'linux')
    refuse('The comparison needs Linux: it reads CPU time and memory from /proc.')
  if (!fs.existsSync(join(troupePackage, 'dist'))) refuse('Troupe is not built: run npm run build.')
  if (!fs.existsSync(join(peers, 'installed'))) {
    console.error(`installing the alternatives in ${peers}`)
    fs.mkdirSync(peers, { recursive: true })
    fs.writeFileSync(join(peers, 'package.json'), '{}')
    const quiet = [
      '--ignore-scripts',
      '--no-audit',
      '--no-fund',
      '--no-update-notifier',
      '--loglevel=error',
    ]
    execFileSync('npm', ['install', '--prefix', peers, '--save-exact', ...quiet, ...PEERS], {
      stdio: ['ignore', 2, 2],
    })
    fs.writeFileSync(join(peers, 'installed'), '')
  }
  temp = fs.mkdtempSync(join(peers, 'run-'))
  process.on('exit', () => {
    for (const cleanup of cleanups) cleanup()
    fs.rmSync(temp, { recursive: true, force: true, maxRetries: 5 })
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))
  fs.chmodSync(temp, 0o755)
  copyApps(temp, troupePackage)
  if (flags.against === undefined) return
  const earlier = resolve(flags.against, 'packages/troupe')
  if (!fs.existsSync(join(earlier, 'dist')))
    refuse('--against must name a built checkout of Troupe.')
  copyApps(join(temp, 'earlier'), earlier)
}

function copyApps(folder, troupe) {
  fs.cpSync(join(import.meta.dirname, 'apps'), folder, { recursive: true })
  fs.mkdirSync(join(folder, 'node_modules'))
  fs.symlinkSync(troupe, join(folder, 'node_modules/troupe'))
}

/** A path in the folder of the run, which also holds the apps. */
export const inRun = (name) => join(temp, name)

export function binary(path) {
  const file = join(peers, 'node_modules', path)
  if (!fs.existsSync(file)) throw new Missing(`${path} does not exist for this platform`)
  return file
}
