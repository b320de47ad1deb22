import type { ActorSystem } from '@troupe/actor'
import {
  ActorCell,
  livenessMs,
  type LocalRef,
  PromiseRef,
  type RateLimitedLog,
  type SystemCore,
  notifyAskerOfLoss,
  TracedContext,
  tracerOf,
  Undelivered,
  withTrace,
} from '@troupe/actor/spi'
import { type Codec, decode } from '@troupe/crdt/wire'
import { Fence } from '../fencing/fence.ts'
import type { Deliver, MessageContext } from '../links/batch.ts'
import type { LinkCounters } from '../links/link-counters.ts'
import type { DecodeFailureLimit } from '../links/decode-failure-limit.ts'
import { decodeContext, extractSender } from '../links/message-context.ts'
import type { Protocol } from '../links/protocol.ts'
import type { UniqueAddress } from '../node-address.ts'
import { MessageRefused, ValidationPending } from '../serialization/message-types.ts'
import type { PayloadCodec } from '../serialization/payload-codec.ts'
import { DeadRef } from './remote-ref.ts'

interface Service {
  readonly protocol: Protocol<never>
  readonly handle: (from: UniqueAddress, message: never) => void
}

/** Delivers incoming messages to actors and services. A bad message is dropped without affecting the others. */
export class Delivery {
  readonly #system: ActorSystem
  readonly #counters: LinkCounters
  readonly #services = new Map<string, Service>()

  readonly #log: RateLimitedLog
  /** Closed while this node does not know whether it is still a member. */
  readonly fence: Fence

  constructor(system: ActorSystem, counters: LinkCounters, log: RateLimitedLog) {
    this.#system = system
    this.#counters = counters
    this.#log = log
    this.fence = new Fence(
      HELD_MAX,
      () => livenessMs(system.platform.clock),
      (message, cell) => this.#dropWhileFenced(message, cell),
    )
  }

  register<T>(protocol: Protocol<T>, handle: (from: UniqueAddress, message: T) => void): void {
    this.#services.set(protocol.name, { protocol, handle } as never)
  }

  /** Lets the recipient of the arriving frame run without delay. */
  onIo(): void {
    ;(this.#system as SystemCore).dispatcher.onIo()
  }

  /** Returns the handler for a target named by `peer`. Called once per target and link. */
  resolveTarget(
    peer: UniqueAddress,
    target: string,
    payload: PayloadCodec,
    failureLimit: DecodeFailureLimit,
  ): Deliver {
    return target.startsWith('p')
      ? this.#serviceHandlerFor(peer, target.slice(1), payload, failureLimit)
      : this.#actorHandlerFor(peer, target, payload, failureLimit)
  }

  /** Finds a local actor for a peer. Returns a `DeadRef` unless the actor's ref has left the process before. */
  findLocalRef(path: string, uid: number): LocalRef | DeadRef {
    const system = this.#system as SystemCore
    const found = system.find(path)
    // A reply's address also has the uid 0. Looking it up among the inlets would hash its path.
    const ref = uid === 0 && found?.uid !== 0 ? system.singletonInlets.get(path) : found
    if (ref !== undefined && ref.uid === uid && ref.isPublished) return ref
    return new DeadRef(this.#system, path, uid)
  }

  #actorHandlerFor(
    peer: UniqueAddress,
    target: string,
    payload: PayloadCodec,
    failureLimit: DecodeFailureLimit,
  ): Deliver {
    const hash = target.lastIndexOf('#')
    const ref = this.findLocalRef(target.slice(1, hash), Number(target.slice(hash + 1)))
    return (frame, start, end, context) => {
      let message: unknown
      try {
        message = payload.unpack(frame, start, end)
      } catch (error) {
        this.#onDecodeError(peer, ref.path, error, failureLimit)
        if (ref instanceof PromiseRef) ref.tell(new Undelivered(ref.path, 'ReplyRefused'))
        return
      }
      this.#counters.messagesReceived++
      failureLimit.onDecoded()
      const carried = this.#decodeContext(context)
      if (this.fence.isClosed) this.#holdWhileFenced(ref, message, carried)
      else this.#tell(ref, message, carried)
    }
  }

  #holdWhileFenced(ref: LocalRef | DeadRef, message: unknown, carried: unknown): void {
    this.fence.hold(
      () => this.#tell(ref, message, carried),
      () => this.#dropWhileFenced(message, ref),
    )
  }

  #dropWhileFenced(message: unknown, recipient: LocalRef | DeadRef): void {
    this.#counters.drop(STALLED, 1)
    this.#system.deadLetters.drop(message, recipient, STALLED)
  }

  /** Delivers a message. A mailbox checks the fence again before the actor handles it. */
  #tell(ref: LocalRef | DeadRef, message: unknown, carried: unknown): void {
    if (ref instanceof ActorCell && !ref.isTerminated && message !== undefined) {
      const { tap } = this.#system as SystemCore
      if (tap?.tracer !== undefined && this.#offerToTracer(ref, message, carried)) return
      ref.enqueueObserved(carried ?? tap?.contextForMessage(ref, message), message, this.fence)
    } else if (carried === undefined) ref.tell(message)
    else withTrace(this.#system, carried, () => ref.tell(message))
  }

  #offerToTracer(ref: LocalRef, message: unknown, carried: unknown): boolean {
    const system = this.#system
    return withTrace(system, carried, () => tracerOf(system)?.intercept(ref, message) === true)
  }

  /** Decodes a message's context, if this node has an observer or tracer that uses it. */
  #decodeContext(context: MessageContext | undefined): unknown {
    if (context === undefined || context instanceof TracedContext) return context
    if (tracerOf(this.#system) !== undefined) return extractSender(decodeContext(context))
    return (this.#system as SystemCore).observer?.handling === undefined
      ? undefined
      : decodeContext(context)
  }

  #serviceHandlerFor(
    peer: UniqueAddress,
    name: string,
    payload: PayloadCodec,
    failureLimit: DecodeFailureLimit,
  ): Deliver {
    let codec: Codec<never> | undefined
    let isWarned = false
    const listener = tracerOf(this.#system)?.listener
    return (frame, start, end, context) => {
      if (listener?.isMuted?.(peer.uid) === true) return
      // Looked up each time: a service may start later than the link, and start again.
      const service = this.#services.get(name)
      if (service === undefined) {
        this.#counters.messagesReceived++
        this.#counters.drop('UnknownProtocol', 1)
        if (!isWarned) {
          this.#log.info(
            { from: peer.address, protocol: name },
            'message dropped: its service has not started on this node',
          )
        }
        isWarned = true
        return
      }
      codec ??= service.protocol.codec(payload)
      let message: never
      try {
        message = decode(codec, frame.subarray(start, end))
      } catch (error) {
        this.#onDecodeError(peer, name, error, failureLimit)
        return
      }
      this.#counters.messagesReceived++
      failureLimit.onDecoded()
      const carried = this.#decodeContext(context)
      if (!this.fence.isClosed || PASSES_FENCE.has(name))
        this.#callService(service, peer, message, carried)
      else {
        this.fence.hold(
          () => this.#callService(service, peer, message, carried),
          () => this.#counters.drop(STALLED, 1),
        )
      }
    }
  }

  #callService(
    { protocol: { name }, handle }: Service,
    peer: UniqueAddress,
    message: never,
    carried: unknown,
  ): void {
    try {
      if (carried === undefined) handle(peer, message)
      else withTrace(this.#system, carried, () => handle(peer, message))
    } catch (error) {
      // A failing handler must not throw into the socket's callback.
      this.#counters.drop('ServiceFailed', 1)
      this.#system.log.error({ from: peer.address, protocol: name, err: error }, 'service failed')
    }
  }

  #onDecodeError(
    peer: UniqueAddress,
    target: string,
    error: unknown,
    failureLimit: DecodeFailureLimit,
  ): void {
    if (error instanceof ValidationPending) throw error
    this.#counters.messagesReceived++
    if (error instanceof MessageRefused) {
      const { reason, messageType, message, cause, refused } = error
      this.#counters.drop(reason, 1)
      notifyAskerOfLoss(refused, new DeadRef(this.#system, target, 0), reason)
      const fields = { from: peer.address, target, messageType, reason, detail: message }
      this.#log.warn(cause === undefined ? fields : { ...fields, err: cause }, 'message refused')
      return
    }
    this.#counters.drop('Undecodable', 1)
    this.#log.warn({ from: peer.address, target, err: error }, 'message could not be decoded')
    failureLimit.onDecodeFailed()
  }
}

/** The protocols that bypass the fence, because they determine whether this node is still a member. */
const PASSES_FENCE: ReadonlySet<string> = new Set(['membership', 'heartbeat', 'arbiter'])
/** The drop reason for messages held by the fence. */
const STALLED = 'NodeStalled'
const HELD_MAX = 10_000
