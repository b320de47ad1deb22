import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'

const compare = (...args: string[]) =>
  promisify(execFile)(process.execPath, ['test/bench/pekko/race.mjs', ...args], { cwd: root })

it.runIf(process.platform === 'linux')(
  'the benchmark script race.mjs compares two checkouts in paired rounds, and reports the median ratio',
  { timeout: 180_000 },
  async () => {
    const { stdout } = await compare('local', '--against', '.', '--quick', '--json')
    const rows = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    expect(rows.map((row) => row.case)).toEqual(['local-tell', 'ping-pong', 'local-request'])
    for (const { ratio, oursRounds, peerRounds } of rows) {
      const ratios = [0, 1, 2].map((i) => oursRounds[i] / peerRounds[i]).toSorted((a, b) => a - b)
      // The output has three significant digits.
      expect(Math.abs(ratio / ratios[1]! - 1)).toBeLessThan(0.02)
    }
  },
)

it('the benchmark script race.mjs rejects an --against folder that is not a built checkout', async () => {
  await expect(compare('--against', 'docs')).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining('docs is not a built checkout'),
  })
})
