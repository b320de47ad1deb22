import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'

export type Work = (context: ActorContext<Work | string>) => unknown

/** Does what it is told, and reports texts and ends. */
export const watcher = (report: ActorRef<string>): Behavior<Work | string> =>
  Behaviors.receive<Work | string>(
    (message, context) => {
      if (typeof message === 'string') report.tell(message)
      else message(context)
      return Behaviors.same
    },
    (signal) => {
      if (signal.type === 'Terminated') report.tell(`Terminated ${signal.ref.path}`)
      return Behaviors.same
    },
  )

/** Stops when it is told anything. */
export const mortal: Behavior<'stop'> = Behaviors.receive(() => Behaviors.stopped)

/** An actor that watches, a probe for its reports, and something to watch. */
export function watching() {
  const kit = ActorTestKit.create()
  const probe = kit.createProbe<string>()
  const ref = kit.spawn(watcher(probe.ref), 'watcher')
  const target = kit.spawn(mortal, 'target')
  return { kit, probe, ref, target, [Symbol.asyncDispose]: () => kit.shutdown() }
}
