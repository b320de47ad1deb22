import type { ActorSystem } from '../actor-system.ts'

/**
 * Takes `system` down in order when its process is told to end: by a supervisor (SIGTERM), by Ctrl-C
 * (SIGINT), or because its terminal was closed (SIGHUP). Without it Node.js ends the process at once,
 * which is a crash for everybody who talks to it. The reason of the shutdown is the name of the signal;
 * the log says when it begins, and when it is over.
 *
 * Signals often come twice, from the terminal and from the shell or npm; who is impatient presses Ctrl-C
 * again after a second. The process ends by itself when nothing keeps it open; the log says what does, five
 * seconds after the end of the system. When nobody wanted that end, because the guardian has failed or the
 * cluster has written the node off, the exit code is 1, and what is open then holds the process up no longer:
 * whatever looks after it should start it again.
 *
 * What is written to a terminal or pipe that was closed is lost from then on, instead of ending the
 * process in the middle of its shutdown. So it is with a program that waits for what will not come any more,
 * like `await cluster.whenUp(…)` at its top level: it is logged, and the process ends in order, with exit code 0.
 * Returns how to undo all this.
 */
export function terminateOnSignals(system: ActorSystem): () => void {
  const { clock } = system.platform
  let firstAt: number | undefined
  const told = (signal: NodeJS.Signals): void => {
    const now = clock.monotonicMs()
    if (firstAt === undefined) {
      firstAt = now
      system.log.info({ signal }, 'signal received; shutting down')
      process.on('uncaughtException', uncaught)
      void system.whenTerminated.then(() =>
        system.log.info({ signal, tookMs: Math.round(clock.monotonicMs() - now) }, 'shut down'),
      )
    }
    if (signal === 'SIGINT' && now - firstAt > IMPATIENT_AFTER_MS) process.exit(INTERRUPTED)
    void system.terminate(signal).catch(() => {})
  }
  const uncaught = (error: Error & { readonly code?: unknown }): void => {
    if (ENDED_BY_SHUTDOWN.has(error.code)) {
      system.log.info(
        { reason: error.message },
        'ignored an uncaught error: shutdown interrupted a pending operation',
      )
      return
    }
    process.off('uncaughtException', uncaught)
    // Somebody else takes care of it, or Node.js does what it always does.
    if (process.listenerCount('uncaughtException') > 0) return
    process.nextTick(() => {
      throw error
    })
  }
  const outputs = [process.stdout, process.stderr]
  let lingering: NodeJS.Timeout | undefined
  let isUndone = false
  void system.whenTerminated.then(() => {
    const { isFailure } = system.coordinatedShutdown
    if (isFailure) process.exitCode ||= 1
    if (isUndone) return
    // It does not keep the process open itself.
    lingering = setTimeout(() => {
      system.log.error({ open: openResources(), isKilled: isFailure }, LINGERS)
      if (isFailure) process.exit()
    }, LINGER_MS).unref()
  })
  for (const signal of SIGNALS) process.on(signal, told)
  for (const output of outputs) output.on('error', ignoreClosed)
  return () => {
    isUndone = true
    clearTimeout(lingering)
    for (const signal of SIGNALS) process.off(signal, told)
    process.off('uncaughtException', uncaught)
    for (const output of outputs) output.off('error', ignoreClosed)
  }
}

/** What keeps the process open, and how many of each: `{ TCPServerWrap: 1 }`. */
function openResources(): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const name of process.getActiveResourcesInfo()) counts[name] = (counts[name] ?? 0) + 1
  return counts
}

function ignoreClosed(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EIO' && error.code !== 'EPIPE') throw error
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** Codes of errors that say no more, while the system ends, than that it does. */
const ENDED_BY_SHUTDOWN: ReadonlySet<unknown> = new Set([
  'ACTOR_STOPPING',
  'CLUSTER_SHUT_DOWN',
  'NOT_DELIVERED',
  'OUTCOME_UNKNOWN',
  'SYSTEM_TERMINATED',
  'TARGET_TERMINATED',
])
const IMPATIENT_AFTER_MS = 1_000
const LINGER_MS = 5_000
const LINGERS = 'actor system terminated but the process is still running; close the open handles'
/** What shells expect of a process that Ctrl-C has ended. */
const INTERRUPTED = 130
