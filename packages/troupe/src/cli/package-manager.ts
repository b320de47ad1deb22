import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

export interface PackageManager {
  readonly name: 'npm' | 'pnpm' | 'yarn'
  /** The project's folder, or the root of its workspace. */
  readonly root: string
  readonly settings: Settings | undefined
}

/** The package manager settings that Troupe needs in the workspace root. */
interface Settings {
  readonly file: string
  readonly head: string
  readonly text: string
  /** Matches a file that already has the settings. */
  readonly pattern: RegExp
}

/**
 * Detects the package manager from the nearest `packageManager` field, lock file or pnpm workspace file, or else from
 * `npm_config_user_agent`.
 */
export function packageManagerOf(folder: string): PackageManager {
  const agent = process.env['npm_config_user_agent'] ?? ''
  let root = resolve(folder)
  while (namedIn(root) === undefined && root !== dirname(root)) root = dirname(root)
  const named = namedIn(root)
  if (named === undefined) root = resolve(folder)
  // A lock file may not reveal the package manager's version, so prefer `npm_config_user_agent` if it names the same
  // manager.
  const [name, major] = (
    named === undefined || agent.startsWith(`${named}/`) ? agent : named
  ).split(/[@/.]/)
  // pnpm 10 and earlier need no settings: they only warn about install scripts.
  if (name === 'pnpm') return { name, root, settings: Number(major) <= 10 ? undefined : PNPM }
  if (name === 'yarn') return { name, root, settings: major === '1' ? undefined : YARN }
  return { name: 'npm', root, settings: undefined }
}

function namedIn(folder: string): string | undefined {
  const has = (name: string): boolean => existsSync(join(folder, name))
  const field = /"packageManager"\s*:\s*"(.+?)"/.exec(textOf(join(folder, 'package.json')))?.[1]
  if (field !== undefined) return field
  if (has('pnpm-lock.yaml')) return 'pnpm'
  if (has('yarn.lock'))
    return textOf(join(folder, 'yarn.lock')).includes('yarn lockfile v1') ? 'yarn@1' : 'yarn'
  if (has('package-lock.json')) return 'npm'
  return /^packages:/m.test(textOf(join(folder, PNPM.file))) ? 'pnpm' : undefined
}

export function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : ''
}

const PNPM: Settings = {
  file: 'pnpm-workspace.yaml',
  head: "packages: ['.']\n",
  text: `# For pnpm: these packages come with binaries, and need no install script.
allowBuilds:
  bufferutil: false
  esbuild: false
  lmdb: false
  msgpackr-extract: false
`,
  pattern: new RegExp(
    ['bufferutil', 'lmdb']
      .map((name) => `(?=[^]*(\\b${name}['"]?: (true|false)|- ['"]?${name}))`)
      .join(''),
  ),
}

const YARN: Settings = {
  file: '.yarnrc.yml',
  head: '',
  text: `# Troupe does not support Plug'n'Play.
nodeLinker: node-modules
`,
  pattern: /^nodeLinker: ['"]?(node-modules|pnpm)/m,
}
