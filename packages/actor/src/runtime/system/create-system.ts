import { pino } from 'pino'
import type { ActorSystem as ActorSystemBase, ActorSystemOptions } from '../../api/actor-system.ts'
import type { Behavior } from '../../api/behavior.ts'
import { kindOf } from '../../api/behavior-kind.ts'
import { nodePlatform } from '../../platform/node-platform.ts'
import { checkName } from '../../refs/actor-path.ts'
import { actorSettings } from '../../api/settings.ts'
import { SystemCore } from './system-core.ts'
import { checkKnownOptions } from '../../base/unknown-name.ts'
import { warnOfMixedInstalls } from './mixed-installs.ts'

// Check at import, because a program may use a second copy of the package without creating a system from it.
warnOfMixedInstalls()

// A type and a value can share an exported name only if one file declares both.
/**
 * A tree of actors in one process, and the {@link ActorRef} of its root actor, the guardian. It terminates when the
 * guardian stops.
 */
export interface ActorSystem<in M = never> extends ActorSystemBase<M> {}

/**
 * Starts actor systems. A system runs a guardian {@link Behavior}, which starts other actors with
 * {@link ActorContext.spawn}.
 *
 * @example
 * ```ts
 * const system = ActorSystem.create(greeter, 'hello')
 * const greeting = await request(system, { name: 'Ann' })
 * await system.terminate()
 * ```
 */
export const ActorSystem: {
  /**
   * Starts a system with `guardian` as its root actor. For `name`, use letters, digits, `-` and `_`. See
   * {@link ActorSystemOptions}.
   *
   * @example
   * ```ts
   * const system = ActorSystem.create(greeter, 'hello')
   * ```
   */
  create<M>(guardian: Behavior<M>, name: string, options?: ActorSystemOptions): ActorSystem<M>
} = {
  create: (guardian, name, options = {}) => {
    checkName(name)
    checkKnownOptions(options, OPTIONS)
    return new SystemCore(kindOf(guardian), name, {
      platform: options.platform ?? nodePlatform(),
      logger: options.logger ?? pino({ level: 'info', base: { system: name } }),
      settings: actorSettings(options.settings),
      observer: options.observer,
      messageCheck: options.messageCheck,
    })
  },
}

const OPTIONS: Readonly<Record<keyof ActorSystemOptions, true>> = {
  platform: true,
  logger: true,
  settings: true,
  observer: true,
  messageCheck: true,
}
