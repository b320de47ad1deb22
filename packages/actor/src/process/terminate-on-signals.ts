import type { ActorSystem } from '../api/actor-system.ts'

/**
 * Shuts `system` down gracefully on SIGTERM, SIGINT (Ctrl-C) or SIGHUP (a closed terminal). Otherwise Node.js exits
 * immediately, which peers see as a crash. The signal's name is the shutdown reason, and the shutdown's start and end
 * are logged. Signals often arrive twice, from the terminal and from the shell or npm, so another Ctrl-C forces an exit
 * only after one second.
 *
 * The process exits once no handles are open. Those still open five seconds after termination are logged. If the
 * guardian failed or the node was downed, the exit code is 1, and the process then exits despite open handles, so that
 * its supervisor can restart it.
 *
 * Output to a closed terminal or pipe is discarded instead of crashing the process. An uncaught error that the shutdown
 * causes, as in a top-level `await cluster.whenUp(…)`, is only logged, and the exit code stays 0.
 *
 * Returns a function that removes these handlers.
 */
export function terminateOnSignals(system: ActorSystem): () => void {
  const { clock } = system.platform
  let firstAt: number | undefined
  const onSignal = (signal: NodeJS.Signals): void => {
    const now = clock.monotonicMs()
    if (firstAt === undefined) {
      firstAt = now
      system.log.info({ signal }, 'signal received; shutting down')
      process.on('uncaughtException', uncaught)
      void system.whenTerminated.then(() =>
        system.log.info({ signal, tookMs: Math.round(clock.monotonicMs() - now) }, 'shut down'),
      )
    }
    if (signal === 'SIGINT' && now - firstAt > FORCE_EXIT_AFTER_MS) process.exit(INTERRUPTED)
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
    // Leave the error to other listeners, or rethrow it for Node's default handling.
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
    // This timer must not keep the process alive.
    lingering = setTimeout(() => {
      system.log.error({ open: countOpenHandles(), isKilled: isFailure }, LINGERS)
      if (isFailure) process.exit()
    }, LINGER_MS).unref()
  })
  for (const signal of SIGNALS) process.on(signal, onSignal)
  for (const output of outputs) output.on('error', ignoreClosedOutput)
  return () => {
    isUndone = true
    clearTimeout(lingering)
    for (const signal of SIGNALS) process.off(signal, onSignal)
    process.off('uncaughtException', uncaught)
    for (const output of outputs) output.off('error', ignoreClosedOutput)
  }
}

/** Counts the handles that keep the process alive, by type: `{ TCPServerWrap: 1 }`. */
function countOpenHandles(): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const name of process.getActiveResourcesInfo()) counts[name] = (counts[name] ?? 0) + 1
  return counts
}

function ignoreClosedOutput(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EIO' && error.code !== 'EPIPE') throw error
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** Error codes that are expected during a shutdown. */
const ENDED_BY_SHUTDOWN: ReadonlySet<unknown> = new Set([
  'ACTOR_STOPPING',
  'CLUSTER_SHUT_DOWN',
  'NOT_CONFIRMED',
  'NOT_DELIVERED',
  'OUTCOME_UNKNOWN',
  'SYSTEM_TERMINATED',
  'TARGET_TERMINATED',
])
const FORCE_EXIT_AFTER_MS = 1_000
const LINGER_MS = 5_000
const LINGERS = 'actor system terminated but the process is still running; close the open handles'
/** The conventional exit code after Ctrl-C. */
const INTERRUPTED = 130
