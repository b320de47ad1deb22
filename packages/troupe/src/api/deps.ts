import type { ActorSystem } from '@troupe/actor'
import { TroupeError } from '../errors.ts'

/**
 * Returns the dependencies of the node that runs `system`. Inside a `deps` factory, only earlier dependencies exist.
 *
 * @typeParam Deps - The app's dependency types, unchecked.
 */
export function depsOf<Deps>(system: ActorSystem): Deps {
  const deps = depsBySystem.get(system)
  if (deps !== undefined) return deps as Deps
  const message = `actor system ${system.name} runs no app; start it with start, testApp or the troupe command`
  throw new TroupeError('INVALID_SETTING', message)
}

export const depsBySystem: WeakMap<ActorSystem, object> = new WeakMap()
