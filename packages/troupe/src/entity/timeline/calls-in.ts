import type { CallsIn } from '@troupe/actor/spi'
import { streamOf } from '../../record/feed-protocol.ts'
import { type Command, kindOf } from '../../record/protocol.ts'
import { decode } from '../../values.ts'

/**
 * Extracts the calls and sends, with their timeline link ids, from a message to an entity. Used by the test harness.
 */
export const callsIn: CallsIn = (message) => {
  const call = message as Command | undefined
  if (call?.type !== 'Call' && call?.type !== 'CallAs' && call?.type !== 'Deliver') return []
  const { caller, sequence, key, chain, method, args, more = [] } = call
  if (streamOf(method) !== undefined) return []
  const isSend = kindOf(call) === 'Send'
  const from = (isSend ? key?.holder : chain?.at(-1))?.replace('|', '/')
  const callId = isSend ? (key?.id as string) : `${caller}.${sequence}`
  return [{ callId, method, args }, ...more].map((each) => ({
    id: each.callId,
    from,
    message: { type: each.method, args: decode(each.args) },
  }))
}
