import { pino } from 'pino'
import { checkName } from '../refs/actor-path.ts'
import type { ActorSystem, ActorSystemOptions } from '../actor-system.ts'
import type { Behavior } from '../behavior.ts'
import { kindOf } from '../cell/behavior-kind.ts'
import { nodePlatform } from '../node/node-platform.ts'
import { actorSettings } from '../settings.ts'
import { checkNames } from './unknown-name.ts'
import { SystemCore } from './system-core.ts'

/** Starts systems. */
const ActorSystem: {
  /** Starts a system whose guardian is `guardian`. `name`: letters, digits, `-` and `_`. */
  create<M>(guardian: Behavior<M>, name: string, options?: ActorSystemOptions): ActorSystem<M>
} = {
  create: (guardian, name, options = {}) => {
    checkName(name)
    checkNames(options, OPTIONS)
    return new SystemCore(kindOf(guardian), name, {
      platform: options.platform ?? nodePlatform(),
      logger: options.logger ?? pino({ level: 'info', base: { system: name } }),
      settings: actorSettings(options.settings),
      observer: options.observer,
      messageCheck: options.messageCheck,
    })
  },
}

// Exports the interface and its factory under one name.
export { ActorSystem }

const OPTIONS: Readonly<Record<keyof ActorSystemOptions, true>> = {
  platform: true,
  logger: true,
  settings: true,
  observer: true,
  messageCheck: true,
}
