import type { MessageContext } from './batch.ts'
import type { DeadRef } from '../remote/remote-ref.ts'
import type { LinkEnvironment } from './environment.ts'
import type { Protocol } from './protocol.ts'

/** An outgoing message of a framework service, such as membership or replication. */
export interface ServiceMessage {
  readonly kind: 'Post'
  readonly protocol: Protocol<unknown>
  readonly message: unknown
  /** The recipient's incarnation; undefined for any node at the address. */
  readonly uid: string | undefined
  /** Trace context that travels beside the message. */
  readonly context?: MessageContext | undefined
  readonly recipient: DeadRef
  readonly postedAt: number
  /**
   * Whether the sender keeps and resends the message until it is acknowledged. If so, it bypasses queue limits and
   * never counts as lost.
   */
  readonly isReliable: boolean
}

/** Counts a lost service message, and reports it as a dead letter unless its protocol repeats messages. */
export function dropServiceMessage(
  env: LinkEnvironment,
  { protocol, recipient }: Pick<ServiceMessage, 'protocol' | 'recipient'>,
  message: unknown,
  reason: string,
): void {
  if (protocol.isRepeated === true) {
    env.count(reason, 1)
    return
  }
  const lost = message === undefined ? undefined : protocol.lostAs?.(message)
  if (lost === undefined) env.drop(message, recipient, reason)
  else env.drop(lost.message, recipient.withPath(lost.path), reason)
}
