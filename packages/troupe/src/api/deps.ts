import type { ActorSystem, Extension } from '@troupe/actor'
import { TroupeError } from '../errors.ts'

/**
 * Returns the dependencies of the node that runs `system`. Inside a `deps` factory, only earlier dependencies exist.
 *
 * @typeParam Deps - The app's dependency types, unchecked.
 */
export function depsOf<Deps>(system: ActorSystem): Deps {
  const deps = system.extension?.(AppDeps)
  if (deps !== undefined) return deps as Deps
  const message = `actor system ${system.name} runs no app; start it with start, testApp or the troupe command`
  throw new TroupeError('INVALID_SETTING', message)
}

/** The `deps` object that a node registers when it starts its app. Undefined in a system without an app. */
export const AppDeps: Extension<object | undefined> = {
  name: 'troupe-app-deps',
  create: () => undefined,
}
