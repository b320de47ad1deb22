import type { MessageContext } from './batch.ts'
import type { DeadRef } from '../remote/remote-ref.ts'
import type { LinkEnvironment } from './environment.ts'
import type { Protocol } from './protocol.ts'

/** A message of a service. */
export interface Post {
  readonly kind: 'Post'
  readonly protocol: Protocol<unknown>
  readonly message: unknown
  /** The incarnation it is meant for; undefined: any node at the address. */
  readonly uid: string | undefined
  /** Trace context that travels beside the message. */
  readonly context?: MessageContext | undefined
  readonly recipient: DeadRef
  readonly postedAt: number
  /** Kept elsewhere until it is acknowledged: not bounded here, and never lost by being dropped here. */
  readonly isReliable: boolean
}

/** Counts a message of a service that is lost; unless it is said again anyway, under the name of whom it was for. */
export function dropPost(
  env: LinkEnvironment,
  { protocol, recipient }: Pick<Post, 'protocol' | 'recipient'>,
  message: unknown,
  reason: string,
): void {
  if (protocol.isRepeated === true) {
    env.count(reason, 1)
    return
  }
  const lost = message === undefined ? undefined : protocol.lostAs?.(message)
  if (lost === undefined) env.drop(message, recipient, reason)
  else env.drop(lost.message, recipient.at(lost.path), reason)
}
