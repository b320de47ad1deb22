import type { ActorSystem } from '@troupe/actor'
import { TroupeError } from '../errors.ts'

/**
 * The dependencies of the node that runs `system`, for behaviors. A factory in `deps` gets those that precede it.
 *
 * @typeParam Deps - What the app declares. It is not checked.
 */
export function depsOf<Deps>(system: ActorSystem): Deps {
  const deps = depsBySystem.get(system)
  if (deps !== undefined) return deps as Deps
  const message = `actor system ${system.name} runs no app; start it with start, testApp or the troupe command`
  throw new TroupeError('INVALID_SETTING', message)
}

export const depsBySystem: WeakMap<ActorSystem, object> = new WeakMap()
