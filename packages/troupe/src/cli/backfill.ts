import { constants } from 'node:os'
import { listIds } from '../client/handles.ts'
import { RepairClient } from '../client/repair-client.ts'
import { counted, printable } from '../terminal.ts'
import { BackfillRun } from './backfill-run.ts'
import { parseArguments } from './json-argument.ts'
import { ProgressLine } from './progress-line.ts'
import { clientOf, type Connection } from './remote.ts'

interface BackfillFlags extends Connection {
  readonly after?: string
  readonly concurrency: number
}

export async function backfill(
  type: string,
  method: string | undefined,
  texts: readonly string[],
  flags: BackfillFlags,
): Promise<void> {
  const { after, concurrency } = flags
  const args = await parseArguments(texts)
  const gateway = clientOf(flags)
  const repair = new RepairClient(gateway)
  const progress = new ProgressLine()
  const say = (line: string): void => (progress.clear(), console.log(printable(line)))
  const totals = (): string =>
    `${counted(run.succeeded, 'entity', 'entities')} done, ${run.failed} failed`
  const resume = (): string =>
    run.after === undefined ? '' : ` with --after ${forShell(run.after)}`
  const run: BackfillRun = new BackfillRun(
    {
      ids: listIds(gateway, type, { after }),
      visit: (id) =>
        method === undefined
          ? repair.rewrite({ type, id })
          : gateway.call({ type, id, method, args }),
      failed: (id, error) => say(`failed ${forShell(id)}: ${reasonOf(error)}`),
      progressed: () => progress.show(printable(`${totals()}; can resume${resume()}`)),
    },
    after,
  )
  const reportStop = (): void => {
    say(`Stopped: ${totals()}. To resume, repeat the command${resume()}`)
    if (method !== undefined && run.repeats > 0)
      say(
        `That may call ${method} a second time on up to ${counted(run.repeats, 'entity', 'entities')}.`,
      )
  }
  // Start with a failure exit code, in case the process exits early because its output pipe has closed.
  process.exitCode = 1
  let interruptedAt: number | undefined
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      process.exitCode = 128 + constants.signals[signal]
      run.stop ??= { type: 'Interrupted' }
      if (interruptedAt === undefined)
        say('Waiting for the open calls; Ctrl-C again stops at once.')
      interruptedAt ??= performance.now()
      // Under npm, one Ctrl-C arrives twice, because npm forwards it too. So ignore a second signal within 500 ms.
      if (performance.now() - interruptedAt < 500) return
      reportStop()
      process.exit()
    })
  }
  await run.run(concurrency)
  if (run.stop === undefined) {
    say(`Backfilled ${type}: ${totals()}.`)
    if (run.failed === 0) process.exitCode = 0
    else if (method === undefined) say('Correct the cause, and repeat the command.')
    else
      say(
        `Correct the cause, and repeat each failed call with the same connection flags: troupe call ${[type, 'ID', method, ...texts].map(forShell).join(' ')}`,
      )
  } else if (run.stop.type === 'Interrupted' || run.succeeded + run.failed > 0) reportStop()
  if (run.stop?.type === 'Failed') throw run.stop.error
}

function reasonOf(error: unknown): string {
  const { code = 'error', message } = error as Error & { readonly code?: string }
  return code === message ? code : `${code}: ${message}`
}

/** Quotes an id for the shell, because users choose ids and operators paste them. */
function forShell(id: string): string {
  return /^\w[\w.:@-]*$/.test(id) ? id : `'${id.replaceAll("'", String.raw`'\''`)}'`
}
