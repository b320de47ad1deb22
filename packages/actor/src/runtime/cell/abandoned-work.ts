import { timerTask } from '../../platform/platform.ts'
import type { SystemCore } from '../system/system-core.ts'
import { actorName, topLevelNameOf } from '../../diagnostics/actor-names.ts'
import type { SystemTimer } from '../timers/system-timer.ts'
import type { ActorCell } from './actor-cell.ts'
import type { CellExtras } from './cell-extras.ts'

/** Messages in a descendant's mailbox, stashed messages, results of `pipeToSelf` and `context.ask`, and async handlers. */
type Counts = Record<'queued' | 'stashed' | 'piped' | 'running', number>

/**
 * Counts the work that the app's actors and their descendants leave when the runtime stops them, as in a deploy, a
 * handoff or a passivation. It logs one line for each kind of actor, because thousands can stop together.
 */
export class AbandonedWork {
  readonly counts: Counts = { ...NONE }
  readonly #system: SystemCore
  /** What is not logged yet, by entity type or top-level actor. `example` names the first actor that left work. */
  readonly #unloggedCounts = new Map<string, Counts & { readonly example: string }>()
  readonly #logTimer: SystemTimer
  #logPausedUntil = -Infinity
  #reportCount = 0

  constructor(system: SystemCore) {
    this.#system = system
    this.#logTimer = {
      ...timerTask(() => this.#logCounts()),
      system,
      onSystemTerminated: () => this.#logCounts(),
    }
  }

  /** Records what a cell leaves, after `PostStop` and its resources had the chance to deal with the stash. */
  onActorStopped(cell: ActorCell, { stash, pendingPipes, awaitedMessage }: CellExtras): void {
    this.#add(cell, cell, 'stashed', stash?.unvisitedSize ?? 0)
    this.#add(cell, cell, 'piped', pendingPipes)
    this.#add(cell, cell, 'running', awaitedMessage === undefined ? 0 : 1)
  }

  /** Records the mailbox of a descendant. That of the actor itself is passed on, or has a warning of its own. */
  onMailboxDrained(cell: ActorCell, messages: number): void {
    this.#add(cell, cell.parent, 'queued', messages)
  }

  #add(cell: ActorCell, stopping: ActorCell | null, kind: keyof Counts, count: number): void {
    if (count === 0 || !isStoppedByRuntime(stopping)) return
    if (this.#unloggedCounts.size === 0)
      this.#system.platform.timers.start(this.#logTimer, this.#logDelayMs())
    const example = actorName(cell) ?? cell.path
    const unlogged = this.#unloggedCounts.get(topLevelNameOf(example)) ?? { example, ...NONE }
    this.#unloggedCounts.set(topLevelNameOf(example), unlogged)
    unlogged[kind] += count
    this.counts[kind] += count
  }

  /** A stopping node logs when it terminates, so that each line has the total. Others wait ever longer, because polls never end. */
  #logDelayMs(): number {
    const { platform, coordinatedShutdown } = this.#system
    if (coordinatedShutdown.reason !== undefined) return SHUTDOWN_MS
    return Math.max(COLLECT_MS, this.#logPausedUntil - platform.clock.monotonicMs())
  }

  #logCounts(): void {
    const { timers, clock } = this.#system.platform
    timers.cancel(this.#logTimer)
    this.#logPausedUntil =
      clock.monotonicMs() + Math.min(QUIET_MS_MIN * 2 ** this.#reportCount++, QUIET_MS_MAX)
    for (const [actor, counts] of this.#unloggedCounts)
      this.#system.log.warn(
        { actor, ...counts },
        'actor or child actor did not finish its work before it had to stop; the counted messages and results are lost. Unless that work is a poll, shorten it, or store it',
      )
    this.#unloggedCounts.clear()
  }
}

/** Whether the runtime is stopping the cell, or the sharded actor, singleton or `actor()` from which it descends. */
function isStoppedByRuntime(cell: ActorCell | null): boolean {
  if (cell === null) return false
  const { extras, parent, dispatcher, system } = cell
  if (extras?.suspension !== 'Stopping' || extras.failure !== undefined) return false
  if (extras.gatekeeper !== undefined) return extras.gatekeeper.isAskedToStop?.(cell) === true
  if (dispatcher.appActors.has(cell)) return system.coordinatedShutdown.reason !== undefined
  return isStoppedByRuntime(parent)
}

const NONE: Readonly<Counts> = { queued: 0, stashed: 0, piped: 0, running: 0 }
const COLLECT_MS = 50
const QUIET_MS_MIN = 60_000
const QUIET_MS_MAX = 3_600_000
/** Less than the usual time until SIGKILL. */
const SHUTDOWN_MS = 50_000
