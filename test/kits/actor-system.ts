import * as actor from '@troupe/actor'
import { withNewest } from './defaults.ts'

export type ActorSystem<M = never> = actor.ActorSystem<M>
/** Starts actor systems with the newest `defaults`. */
export const ActorSystem: typeof actor.ActorSystem = {
  create: (guardian, name, options) =>
    actor.ActorSystem.create(guardian, name, withNewest(options)),
}
