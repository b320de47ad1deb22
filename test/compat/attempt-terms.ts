// The `attempt-terms` fixture: a repeated request that can expire, as it crosses a link.
import { type ActorRef, ActorSystem, Behaviors } from '@troupe/actor'
import type { AttemptTerms, SystemCore } from '@troupe/actor/spi'
import { manualPlatform } from '@troupe/testkit'
import { DeadRef } from '../../packages/cluster/src/remote/remote-ref.ts'
import { PayloadCodec } from '../../packages/cluster/src/serialization/payload-codec.ts'

export const TERMS: AttemptTerms = ['request-1', 2, 500, true]

export function endOfLink() {
  const system = ActorSystem.create(Behaviors.empty, 'link', { platform: manualPlatform() })
  const local = (path: string, uid: number) => new DeadRef(system, path, uid)
  const [self, peer] = [
    { address: 'a:1', uid: 'a' },
    { address: 'b:1', uid: 'b' },
  ]
  const codec = new PayloadCodec(
    { self, peer, system, local, remote: (_, path, uid) => local(path, uid) },
    { isSelfContained: true },
  )
  return { codec, local, attempts: (system as unknown as SystemCore).dispatcher.attempts }
}

export function packAttempt(): Uint8Array {
  const { codec, local, attempts } = endOfLink()
  const message = { type: 'Bid', replyTo: local('/temp/q1', 7) }
  attempts.add(message, message.replyTo, TERMS)
  return codec.pack(message).slice()
}

export function unpackAttempt(bytes: Uint8Array) {
  const { codec, attempts } = endOfLink()
  const message = codec.unpack(bytes) as { type: string; replyTo: ActorRef<unknown> }
  const attempt = attempts.waitingAttemptOf(message)
  return [message.type, message.replyTo.path, attempt && attempts.termsOf(attempt)]
}
