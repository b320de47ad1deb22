import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { checkoutOf, RELEASE } from '../compat/releases/releases.ts'
import { root } from '../repo/repository.ts'
import type { Suite } from './harness/bench-case.ts'
import { verify } from './harness/measure.ts'

/** The time until the packed `troupe dev` is ready, and that of one `troupe call`, beside the last release or `--against`. */
export const suite: Suite = ({ quick, against }) =>
  (['dev', 'call'] as const).map((name) => {
    let folder: string
    return {
      name,
      unit: 'ms',
      rounds: quick ? { rounds: 1, warmUps: 0 } : { rounds: 5, warmUps: 1 },
      goals: [],
      open() {
        folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
        createProject(join(folder, 'ours'), root)
        createProject(join(folder, 'raw'), against ?? checkoutOf(RELEASE))
      },
      ours: () => time(name, join(folder, 'ours')),
      rawName: against === undefined ? RELEASE : 'the other checkout',
      raw: () => time(name, join(folder, 'raw')),
      close: () => rmSync(folder, { recursive: true, force: true }),
    }
  })

const APP = `import { defineApp, entity } from 'troupe'
const counter = entity('counter', { state: 0, methods: { add: (self): number => ++self.state } })
export default defineApp({ name: 'counters', entities: { counter } })`

/** Unpacks the checkout's tarball, and gives it the checkout's dependencies. */
function createProject(cwd: string, checkout: string): void {
  const installed = join(cwd, 'node_modules/troupe')
  mkdirSync(installed, { recursive: true })
  execFileSync('npm', ['pack', '--silent', '--pack-destination', cwd], {
    cwd: checkout,
    stdio: 'pipe',
  })
  const tarball = readdirSync(cwd).find((file) => file.endsWith('.tgz'))!
  execFileSync('tar', ['-xf', tarball, '--strip-components=1', '-C', installed], { cwd })
  symlinkSync(resolve(checkout, 'node_modules'), join(installed, 'node_modules'))
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(cwd, 'app.ts'), APP)
}

async function time(what: 'dev' | 'call', cwd: string): Promise<number> {
  const command = join(cwd, 'node_modules/troupe/lib/packages/troupe/bin/troupe.js')
  const options = { cwd, timeout: 60_000, env: { ...process.env, TROUPE_LOG_LEVEL: 'error' } }
  const startedAt = performance.now()
  const dev = spawn(process.execPath, [command, 'dev', '--json', '--port', '0'], options)
  const exited = once(dev, 'exit')
  dev.stderr.pipe(process.stderr)
  try {
    const [line] = await Promise.race([once(createInterface(dev.stdout), 'line'), exited])
    const readyMs = performance.now() - startedAt
    const { url, nodes } = JSON.parse(line)
    verify('nodes', nodes?.length, 3)
    // The processes of the next reload are loading meanwhile.
    if (what === 'call') await sleep(3_500)
    const callMs = Array.from({ length: what === 'dev' ? 1 : 7 }, (_, i) => {
      const calledAt = performance.now()
      const args = [command, 'call', 'counter', 'a', 'add', '--url', url]
      verify('the count', Number(execFileSync(process.execPath, args, options)), i + 1)
      return performance.now() - calledAt
    })
    return what === 'dev' ? readyMs : callMs.slice(-5).sort((a, b) => a - b)[2]!
  } finally {
    dev.kill()
    await exited
    rmSync(join(cwd, '.troupe'), { recursive: true, force: true })
  }
}
