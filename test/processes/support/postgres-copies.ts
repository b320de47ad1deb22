import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { succeed } from './troupe-command.ts'

export async function sql(url: string, text: string) {
  const client = new pg.Client(url)
  await client.connect()
  try {
    return (await client.query(text)).rows
  } finally {
    await client.end()
  }
}

export async function until(what: string, holds: () => Promise<unknown>) {
  for (const deadline = Date.now() + 60_000; !(await holds()); await sleep(100))
    if (Date.now() > deadline) throw new Error(`timed out waiting until ${what}`)
}

/** PostgreSQL servers and their copies in one temporary folder, reached by sockets in there. */
export async function postgresCopies(programs: string) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-copies-'))
  // PostgreSQL refuses to run as root.
  const isRoot = process.getuid?.() === 0
  if (isRoot) await succeed(folder, ['chown', 'postgres:', '.'])
  const asOwner = (...command: string[]) =>
    succeed(folder, [...(isRoot ? ['runuser', '-u', 'postgres', '--'] : []), ...command])
  const run = (program: string, ...args: string[]) => asOwner(join(programs, program), ...args)
  const running = new Set<string>()
  const urlOf = (port: number, database = 'postgres') =>
    `postgresql://postgres@localhost:${port}/${database}?host=${encodeURIComponent(folder)}`

  /** `name` is a data folder. Two servers that never run together can have one `port`. */
  async function start(name: string, port: number, settings: Record<string, string> = {}) {
    const all = { listen_addresses: '', fsync: 'off', port, ...settings }
    const options = Object.entries(all).map(([key, value]) => `-c ${key}='${value}'`)
    running.add(name)
    await run(
      'pg_ctl',
      '-D',
      name,
      '-l',
      `${name}.log`,
      '-o',
      `-k ${folder} ${options.join(' ')}`,
      'start',
    )
  }

  /** As a crash does. */
  async function stop(name: string) {
    running.delete(name)
    await run('pg_ctl', '-D', name, '-m', 'immediate', 'stop')
  }

  return {
    folder,
    urlOf,
    run,
    asOwner,
    start,
    stop,
    init: (name: string) =>
      run('initdb', '-D', name, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-locale', '-N'),
    /** With `-R` the result is a standby of `url`. */
    baseBackup: (url: string, name: string, ...flags: string[]) =>
      run('pg_basebackup', '-d', url, '-D', name, '-N', '-c', 'fast', ...flags),
    async remove() {
      await Promise.allSettled([...running].map(stop))
      rmSync(folder, { recursive: true })
    },
  }
}
