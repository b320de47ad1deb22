// The `stop-notices` fixture: the fields that a stopping node sets, and the notices of a throw and a dropped reply.
import { Undelivered } from '@troupe/actor/spi'
import type { Command } from '../../packages/troupe/src/record/protocol.ts'

export const STOP_NOTICES: readonly (Partial<Command> | Undelivered)[] = [
  { type: 'Awaits', caller: 'a', sequences: [1], abandoned: [], isStopping: true },
  { type: 'Call', caller: 'a', sequence: 1, isInterrupted: true },
  new Undelivered('/temp/q1', 'ReplyDropped'),
  new Undelivered('/temp/q1', 'HANDLER_FAILED', { code: 'HANDLER_FAILED', message: 'it failed' }),
]
