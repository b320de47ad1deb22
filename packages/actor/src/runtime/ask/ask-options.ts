import type { AskOptions } from '../../refs/actor-ref.ts'
import type { SystemCore } from '../system/system-core.ts'

export interface OwnAskOptions extends AskOptions {
  /** Skips recording the call site, for asks whose stack holds no application code. */
  readonly omitsCallSite?: boolean
  /** The system that sends the message, if the reply ref belongs to another. */
  readonly sentBy?: SystemCore
}
