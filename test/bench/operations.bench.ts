import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Runner } from './harness/bench-case.ts'
import { columnWidths } from './harness/report.ts'
import { groupsMatching } from './operations/groups.ts'
import { rank, type Ranked, rankingBy } from './operations/ranking.ts'
import type { Timed } from './operations/timing.ts'

/** Each public operation at three sizes, ranked by its growth and by its ratio to a plain baseline. */
export const run: Runner = async ({ quick, format, wanted = '' }) => {
  const groups = groupsMatching(wanted)
  if (groups.length === 0) {
    const names = groupsMatching('').map(({ name }) => name)
    console.error(`bench: no operation matches ${wanted}; the groups are ${names.join(', ')}`)
    return 2
  }
  const all: Ranked[] = []
  let exitCode = 0
  for (const { name } of groups) {
    const args = [name, wanted, ...(quick ? ['--quick'] : [])]
    const child = fork(new URL('operations/group-process.ts', import.meta.url), args)
    child.on('message', (timed: Timed) => {
      const ranked = rank(timed)
      all.push(ranked)
      if (format === 'json') console.log(JSON.stringify({ suite: 'operations', ...ranked }))
    })
    const [code] = await once(child, 'close')
    if (code !== 0) exitCode = 1
  }
  if (format === 'json') return exitCode
  for (const figure of ['growth', 'ratio'] as const)
    console.log(`${(format === 'markdown' ? markdown : table)(rankingBy(figure, all))}\n`)
  return exitCode
}

function table(rows: readonly string[][]): string {
  const widths = columnWidths(rows)
  const line = (row: string[]) => row.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join('  ')
  return rows.map((row) => line(row).trimEnd()).join('\n')
}

function markdown([header = [], ...rows]: readonly string[][]): string {
  return [header, header.map(() => '---'), ...rows]
    .map((row) => `| ${row.join(' | ')} |`)
    .join('\n')
}
