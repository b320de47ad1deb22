import { pino } from 'pino'
import type { ActorSystem as ActorSystemBase, ActorSystemOptions } from '../actor-system.ts'
import type { Behavior } from '../behavior.ts'
import { kindOf } from '../cell/behavior-kind.ts'
import { switchesOf } from '../defaults.ts'
import { nodePlatform } from '../node/node-platform.ts'
import { checkName } from '../refs/actor-path.ts'
import { actorSettings } from '../settings.ts'
import { SystemCore } from './system-core.ts'
import { checkNames } from './unknown-name.ts'
import { warnOfMixedInstalls } from './mixed-installs.ts'

// At load, because a program may take only behaviors from the second copy.
warnOfMixedInstalls()

// A type and a value can share an exported name only if one file declares both.
/** A tree of actors in one process, and the ref of its guardian. It terminates when the guardian stops. */
export interface ActorSystem<in M = never> extends ActorSystemBase<M> {}

/** Starts systems. */
export const ActorSystem: {
  /** Starts a system whose guardian is `guardian`. `name`: letters, digits, `-` and `_`. */
  create<M>(guardian: Behavior<M>, name: string, options?: ActorSystemOptions): ActorSystem<M>
} = {
  create: (guardian, name, options = {}) => {
    checkName(name)
    checkNames(options, OPTIONS)
    return new SystemCore(kindOf(guardian), name, {
      switches: switchesOf(options.defaults),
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
  defaults: true,
}
