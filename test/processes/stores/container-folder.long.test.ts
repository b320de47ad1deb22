import { spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { program, sampleFolder, succeed, troupe } from '../support/troupe-command.ts'

const TROUPE = join(root, 'packages/troupe/bin/troupe.js')
const START = ['start', '--port', '0', '--host', '127.0.0.1', '--drain-ms', '0']

function project(): string {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  return folder
}

/** Runs Node.js as process 1, as a container does. `unshare` ignores SIGTERM, so disposal kills it. */
function container(folder: string, args: string[]) {
  const command = program(folder, ['unshare', '-Urpf', '--kill-child', process.execPath, ...args])
  return { ...command, [Symbol.asyncDispose]: async () => void (await command.stop('SIGKILL')) }
}

describe.skipIf(spawnSync('unshare', ['-Urpf', 'true']).status !== 0)(
  'a store folder that is in use by a process in another container with the same process ID',
  () => {
    const CAUSE = /another process with the id 1 has it open.* LMDB needs different process ids; /

    it('makes troupe start, migrate and export fail with an explanation, while the node that opened the folder first keeps running', async () => {
      const folder = project()
      mkdirSync(join(folder, '.troupe'))
      await using first = container(folder, [TROUPE, ...START])
      const { port } = JSON.parse(await first.line('node is ready'))

      const results = await Promise.all(
        [START, ['migrate'], ['export', '--out', 'shop.jsonl']].map(
          (args) => container(folder, [TROUPE, ...args, '--store', '.troupe']).ended,
        ),
      )
      for (const { code, output } of results) {
        expect(output).toMatch(CAUSE)
        expect(output).not.toMatch(/Cannot read properties|\n +at /)
        expect(code).toBe(1)
      }

      expect((await fetch(`http://127.0.0.1:${port}/_troupe/ready`)).status).toBe(200)
      const exported = troupe(folder, ['export', '--store', '.troupe', '--out', 'shop.jsonl'])
      expect(await exported.ended).toMatchObject({ code: 0 })
    })

    it('makes the LMDB store of durable keys fail to load, with an explanation', async () => {
      const folder = project()
      writeFileSync(
        join(folder, 'keys.mjs'),
        `import { lmdbStore } from '@troupe/replicator/lmdb'
        // The lock ends when the store is garbage-collected.
        globalThis.store = lmdbStore({ path: 'keys.mdb' })
        await store.load().then(
          () => (console.log('loaded'), process.stdin.resume()),
          (error) => console.log(error.code, error.message),
        )`,
      )
      await using first = container(folder, ['keys.mjs'])
      await first.line('loaded')
      await using second = container(folder, ['keys.mjs'])
      const { code, output } = await second.ended
      expect(output).toMatch(/^STORE_NOT_LOADED keys\.mdb /)
      expect(output).toMatch(CAUSE)
      expect(code).toBe(0)
    })
  },
)

describe('a store folder that cannot be written', () => {
  const ADVICE = 'set --store or TROUPE_STORE to a PostgreSQL URL, or to a folder'

  it.each([START, ['migrate']])(
    'makes the command fail with advice if a parent of the folder is a regular file: troupe %s',
    async (...args) => {
      const { code, output } = await troupe(project(), [...args, '--store', 'app.ts/data']).ended
      expect(output).toMatch(/the store \(\S+data\): cannot write to its folder \(ENOTDIR/)
      expect(output).toContain(ADVICE)
      expect(code).toBe(1)
    },
  )

  it.each([
    ['the parent folder', 'locked'],
    ['the folder itself', 'locked/data'],
    ['its coordination subfolder', 'locked/data/coordination'],
  ])(
    'makes start() fail with advice if the user has no write permission for %s',
    async (_, readOnly) => {
      const folder = project()
      chmodSync(folder, 0o755)
      mkdirSync(join(folder, readOnly), { recursive: true })
      chmodSync(join(folder, readOnly), 0o555)
      writeFileSync(
        join(folder, 'main.mjs'),
        `import { defineApp, start } from 'troupe'
      // Root may write to any folder.
      if (process.getuid() === 0) process.setuid(65534)
      await start(defineApp({ name: 'shop' }), { store: 'locked/data' }).catch((error) =>
        console.log(error.code, error.message))`,
      )
      const output = await succeed(folder, [process.execPath, 'main.mjs'])
      expect(output).toMatch(/START_FAILED .*data\): cannot write to its folder \(EACCES/)
      expect(output).toContain(ADVICE)
    },
  )
})
