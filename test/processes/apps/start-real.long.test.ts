import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { descendantsOf, gone, root, startBuilt, startReal } from '../support/start-command.ts'

// The command a newcomer types, with real nodes: what it promises to print and to leave behind.

const scratch = mkdtempSync(join(tmpdir(), 'troupe-start-real-'))
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

const sumOf = (counts: unknown) =>
  Object.values(counts as Record<string, number>).reduce((sum, count) => sum + count, 0)

const minutesBetween = (earlier: string, later: string): number => {
  const [from, to] = [earlier, later].map((text) => {
    return (JSON.parse(text) as { readonly scenarioMs: number }).scenarioMs
  })
  return ((to ?? NaN) - (from ?? NaN)) / 60_000
}

describe('npm start', () => {
  const folder = join(scratch, 'kept')
  let first: Awaited<ReturnType<ReturnType<typeof startReal>['report']>>
  beforeAll(async () => {
    const args = '--for 5s --json --rate 100 --page-port 0 --data'.split(' ')
    first = await startBuilt([...args, folder]).report()
  }, 120_000)

  it('serves ads with three nodes, whose replicated data agrees at the end of the run', () => {
    expect(first.ended.code).toBe(0)
    expect(first).toMatchObject({ nodes: 3, nodesUp: 3, httpErrors: 0, replicasAgree: true })
    const figures = first as unknown as Readonly<Record<string, number>>
    expect(figures['served']).toBeGreaterThan(0)
    expect(figures['indexEntries']).toBeGreaterThan(0)
    expect(figures['gossipBytes']).toBeGreaterThan(0)
    expect(figures['spendMicros']).toBeGreaterThan(0)
    expect(figures['spendMicros']).toBeLessThanOrEqual(figures['budgetMicros'] ?? 0)
    expect(figures['requests']).toBe((figures['served'] ?? 0) + sumOf(first['noContent']))
    expect(figures['impressions']).toBe(figures['ads'])
    for (const name of ['decisionMs', 'httpMs']) {
      const { p50, p99, p999 } = first[name] as Readonly<Record<string, number>>
      expect(p50).toBeGreaterThan(0)
      expect(p99).toBeGreaterThanOrEqual(p50 ?? Infinity)
      expect(p999).toBeGreaterThanOrEqual(p99 ?? Infinity)
    }
  })

  it("continues the previous run's simulated time and ad spend from the data folder", async () => {
    const time = () => readFileSync(join(folder, 'scenario-time.json'), 'utf8')
    const endedAt = time()

    const args = '--nodes 1 --for 2s --json --rate 1 --page-port 0 --data'.split(' ')
    const second = await startBuilt([...args, folder]).report()

    expect(second['spendMicros']).toBeGreaterThanOrEqual(Number(first['spendMicros']))
    expect(minutesBetween(endedAt, time())).toBeGreaterThan(0)
    expect(minutesBetween(endedAt, time())).toBeLessThan(60 * 24)
  })

  it('loses no HTTP request while the --kill flag kills and restarts nodes', async () => {
    const temporary = join(scratch, 'temporary')
    mkdirSync(temporary)
    const args = '--for 7s --json --rate 50 --page-port 0 --kill'.split(' ')
    const report = await startBuilt(args, { TMPDIR: temporary }).report()

    expect(report.ended.code).toBe(0)
    expect(report).toMatchObject({ nodesUp: 3, httpErrors: 0, unanswered: 0, replicasAgree: true })
    expect(report['kills']).toBeGreaterThanOrEqual(1)
    expect(report['restarts']).toBe(report['kills'])
    expect(readdirSync(temporary).filter((name) => name !== 'node-compile-cache')).toEqual([])
  })
})

describe('the node processes of npm start', () => {
  it.each(['SIGKILL'] as const)('exit when npm receives %s', async (signal) => {
    // npm runs a shell, the shell runs node, and none of them passes a signal on.
    const npm = spawn('npm', ['start', '--silent', '--', '--page-port', '0', '--nodes', '1'], {
      cwd: root,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    await new Promise<void>((resolve) => {
      npm.stdout.setEncoding('utf8').on('data', (text: string) => {
        if (text.includes('1/1 nodes up')) resolve()
      })
    })
    const below = descendantsOf(npm.pid ?? 0)
    expect(below.length).toBeGreaterThanOrEqual(3)
    npm.kill(signal)

    await gone(below, 30_000)
  })

  it('exit when the launcher receives SIGKILL', async () => {
    const command = startReal(['--page-port', '0', '--nodes', '1', '--data', join(scratch, 'data')])
    await command.says(/1\/1 nodes up/)
    const [launcher, ...nodes] = descendantsOf(command.process.pid ?? 0).sort((a, b) => a - b)
    expect(nodes).not.toEqual([])
    process.kill(launcher ?? 0, 'SIGKILL')

    await gone(nodes, 10_000)
    expect((await command.ended).code).toBe(137)
  })
})
