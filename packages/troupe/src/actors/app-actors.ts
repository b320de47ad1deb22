import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import {
  type ActorCell,
  addShutdownStep,
  DEFAULT_RESTART,
  delayShutdown,
  descendantBacklog,
  hasWorkingDescendant,
  internal,
  isBusy,
  limitMailbox,
  mailboxSize,
  stopAfterMailbox,
  SystemMessage,
} from '@troupe/actor/spi'
import { ClusterSingleton } from '@troupe/cluster'
import { NodeStart } from '@troupe/cluster/spi'
import type { ActorDefinition } from '../api/actor.ts'
import type { NodeContext } from '../api/node-context.ts'
import type { Timers } from '../timers.ts'

/**
 * How long a stopping node waits for its per-node actors to finish their messages and pending promises. Waiting for
 * their descendants can double this.
 */
const DRAIN_MS = 5_000
/** The time that each actor gets to empty its mailbox, in addition to `DRAIN_MS`. */
const MAILBOX_MS = 1_000
/** The part of `MAILBOX_MS` that an actor may spend waiting for its descendants. */
const CHILDREN_MS = 900
const POLL_MS = 5

export function startActors(
  node: NodeContext,
  definitions: readonly ActorDefinition<never>[],
  timers: Timers,
): ReadonlyMap<string, ActorRef<never>> {
  const { system } = node
  const refs = new Map<string, ActorRef<never>>()
  const local: ActorCell[] = []
  for (const {
    name,
    create,
    isSingleton,
    role,
    mailboxCapacity,
    stopTimeoutMs,
    bufferSize,
  } of definitions) {
    const mayHost = role === undefined || node.cluster.settings.roles.includes(role)
    if (!mayHost && !isSingleton) continue
    const start = Behaviors.setup<never>((context) => {
      if (mailboxCapacity !== undefined) limitMailbox(context, mailboxCapacity)
      return create(node)
    })
    const behavior = (): Behavior<never> => Behaviors.supervise(start).onFailure(DEFAULT_RESTART)
    const ref = isSingleton
      ? ClusterSingleton.get(system).init({
          name,
          behavior,
          isAppActor: true,
          mayHost,
          ...(stopTimeoutMs !== undefined && { stopTimeoutMs }),
          ...(bufferSize !== undefined && { bufferSize }),
        })
      : system.systemActorOf(behavior(), name)
    refs.set(name, ref)
    if (isSingleton) continue
    const actor = internal(ref) as ActorCell
    actor.dispatcher.appActors.add(actor)
    // Messages can arrive while the actor waits for its start.
    if (mailboxCapacity !== undefined) limitMailbox(actor, mailboxCapacity)
    NodeStart.get(system).startWhenAppReady(ref, () => local.push(actor))
  }
  const { coordinatedShutdown: shutdown } = system
  // Shutdown step 1 runs after singletons stop (step 0) and before the replicator's last writes (step 2).
  if (definitions.some(({ name, isSingleton }) => !isSingleton && refs.has(name)))
    addShutdownStep(shutdown, 'cluster-exiting', 1, 'stop the actors of the app', () =>
      stopInReverse(local, timers).finally(delayShutdown(shutdown)),
    )
  return refs
}

/** Stops the actors one by one in reverse order, so that each can still use the actors listed before it. */
async function stopInReverse(actors: readonly ActorCell[], timers: Timers): Promise<void> {
  const until = async (isDone: () => boolean, timeoutMs: number): Promise<void> => {
    const deadline = timers.elapsed() + timeoutMs
    while (!isDone() && !timers.isStopped && timers.elapsed() < deadline)
      await timers.sleep(POLL_MS)
  }
  const childrenDeadline = timers.elapsed() + DRAIN_MS
  let drainedAt = childrenDeadline
  const isDrained = (): boolean => {
    if (actors.some(isBusy)) return timers.elapsed() >= drainedAt
    const leftMs = childrenDeadline - timers.elapsed()
    if (leftMs <= 0 || !actors.some((actor) => hasWorkingDescendant(actor))) return true
    // Only descendants are busy. Do not count this wait against the top-level actors' `DRAIN_MS`, or an always busy
    // child would use it all.
    drainedAt += POLL_MS
    return false
  }
  for (const actor of actors.toReversed()) {
    await until(isDrained, Infinity)
    if (actor.isTerminated) continue
    const began = timers.elapsed()
    if (descendantBacklog(actor) > 0)
      await until(() => !isBusy(actor) && !hasWorkingDescendant(actor), CHILDREN_MS)
    stopAfterMailbox(actor)
    await until(() => actor.isTerminated, MAILBOX_MS - (timers.elapsed() - began))
    if (!actor.isTerminated && actor.extras?.suspension !== 'Stopping')
      actor.system.log.warn(
        { actor: actor.path, waiting: mailboxSize(actor) - 1 },
        'actor did not finish its mailbox in time and is stopped by force; its queued messages become dead letters. Keep its backlog short, or store work that must not be lost',
      )
    actor.tellSystem(new SystemMessage('Stop'))
    // This wait needs no timeout, because the actor's closing of its resources already has one.
    await until(() => actor.isTerminated, Infinity)
  }
}
