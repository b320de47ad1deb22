import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Where the programs of PostgreSQL are; undefined when it is not installed. */
export function postgresPrograms(): string | undefined {
  const packaged = '/usr/lib/postgresql'
  const versions = existsSync(packaged) ? readdirSync(packaged) : []
  const folders = versions.map((version) => join(packaged, version, 'bin'))
  return [...folders, ...(process.env['PATH'] ?? '').split(':')].find(
    (folder) => existsSync(join(folder, 'initdb')) && existsSync(join(folder, 'postgres')),
  )
}

/** A server of its own in a temporary folder, reached by a socket in there. `stop` removes everything. */
export async function startPostgres(programs: string, fsync: 'on' | 'off' = 'off') {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-postgres-'))
  const user = ownerOf(folder)
  const data = join(folder, 'data')
  execFileSync(
    join(programs, 'initdb'),
    ['-D', data, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync'],
    { ...user, stdio: 'ignore', cwd: folder },
  )
  const settings = ['-c', 'listen_addresses=', '-c', `fsync=${fsync}`, '-k', folder, '-D', data]
  const server = spawn(join(programs, 'postgres'), settings, { ...user, cwd: folder })
  const ended = new Promise<void>((resolve) => server.once('exit', () => resolve()))
  const said: string[] = []
  await new Promise<void>((resolve, reject) => {
    server.once('exit', () => reject(new Error(`postgres ended: ${said.join('')}`)))
    server.stderr.on('data', (text: Buffer) => {
      said.push(text.toString())
      if (said.join('').includes('ready to accept connections')) resolve()
    })
  })
  return {
    url: `postgresql://postgres@localhost/postgres?host=${encodeURIComponent(folder)}`,
    async stop(): Promise<void> {
      server.kill('SIGINT')
      await ended
      rmSync(folder, { recursive: true })
    },
  }
}

/** PostgreSQL refuses to run as root, so that the folder gets another owner then. */
function ownerOf(folder: string): { readonly uid?: number; readonly gid?: number } {
  if (process.getuid?.() !== 0) return {}
  const idOf = (flag: string): number =>
    Number(spawnSync('id', [flag, 'postgres'], { encoding: 'utf8' }).stdout.trim()) || 65_534
  const owner = { uid: idOf('-u'), gid: idOf('-g') }
  chownSync(folder, owner.uid, owner.gid)
  return owner
}
