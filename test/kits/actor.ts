/** The kits of one node, with the newest `defaults`. */
import * as testkit from '@troupe/testkit'
import { withNewest } from './defaults.ts'

export type ActorTestKit = testkit.ActorTestKit
export const ActorTestKit: Pick<typeof testkit.ActorTestKit, 'create'> = {
  create: (options) => testkit.ActorTestKit.create(withNewest(options)),
}

export type BehaviorTestKit<M> = testkit.BehaviorTestKit<M>
export const BehaviorTestKit: Pick<typeof testkit.BehaviorTestKit, 'create'> = {
  create: (behavior, options) => testkit.BehaviorTestKit.create(behavior, withNewest(options)),
}
