import type { ActorRef, ActorSystem, Link, LinkHandlers, Logger, TimerTask } from '@troupe/actor'
import { record, uint } from '@troupe/crdt/wire'
import { BatchReader } from './batch.ts'
import { AcceptorHandshake } from '../security/handshake.ts'
import type { LinkEnvironment } from './environment.ts'
import { LinkCounters } from './link-counters.ts'
import type { LinkEvent } from './link-events.ts'
import { defaultLinkSettings } from './link-settings.ts'
import { OutboundStream } from './outbound-stream.ts'
import { PayloadCodec } from '../serialization/payload-codec.ts'
import type { ServiceMessage } from './service-message.ts'
import type { Protocol, StreamName } from './protocol.ts'
import { DeadRef, RemoteRef } from '../remote/remote-ref.ts'
import { REQUIRED_FEATURES } from './protocol.ts'

const A = { address: 'a:1', uid: 'uid-a' }
export const B = { address: 'b:1', uid: 'uid-b' }
const NOBODY = { address: '', uid: '' }
const system = {} as ActorSystem
const transport = { system, tell: () => {}, tellSystem: () => {} }
export const target = (uid = B.uid, path = '/user/x'): RemoteRef =>
  new RemoteRef(transport, { ...B, uid }, path, 1)

export const counts: Protocol<{ readonly n: number }> = {
  name: 'counts',
  stream: 'ordinary',
  codec: () => record({ n: uint() }),
  expiresAfterMs: 3_000,
}

/** A fake link that records sent frames, and lets the test act as the peer. */
export class ScriptedLink implements Link {
  readonly remote = 'b:1'
  readonly sent: Uint8Array[] = []
  readonly handlers: LinkHandlers
  bufferedBytes = 0
  closedWith: string | undefined
  readonly #acceptor: AcceptorHandshake
  #isOpen = false

  constructor(handlers: LinkHandlers, acceptor: AcceptorHandshake) {
    this.handlers = handlers
    this.#acceptor = acceptor
  }

  attach(): void {}

  send(frame: Uint8Array): void {
    if (this.#isOpen) {
      this.sent.push(frame)
      return
    }
    const answer = this.#acceptor.receive(frame)
    if (answer.type === 'Send') this.handlers.onFrame(answer.frame)
    else if (answer.type === 'Accepted') this.#isOpen = true
    else if (answer.type === 'Refused') this.handlers.onClose(answer.reason)
  }

  close(_code: number, reason: string): void {
    this.closedWith = reason
    this.handlers.onClose(reason)
  }

  /** The sent messages, decoded. Service messages appear as their number. */
  get messages(): readonly unknown[] {
    const refs = {
      self: B,
      peer: A,
      local: (path: string, uid: number) => new DeadRef(system, path, uid),
      remote: (node: typeof A, path: string, uid: number) =>
        new RemoteRef(transport, node, path, uid),
    }
    const payload = new PayloadCodec(refs)
    const messages: unknown[] = []
    const reader = new BatchReader(
      (name) => (frame, start, end) =>
        messages.push(name.startsWith('p') ? frame[start] : payload.unpack(frame, start, end)),
      (definitions) => payload.addPeerRecords(definitions),
    )
    for (const frame of this.sent) reader.read(frame)
    return messages
  }
}

/** Creates a stream from A to B, whose environment the test controls. */
export function stream(
  onOpen: () => readonly ServiceMessage[] = () => [],
  name: StreamName = 'ordinary',
) {
  let now = 0
  const timers = new Map<TimerTask, number>()
  const steps: (() => void)[] = []
  const turns: (() => void)[] = []
  const links: ScriptedLink[] = []
  const drops: string[] = []
  const dropped: unknown[] = []
  const events: string[] = []
  const counted: string[] = []
  const told: string[] = []
  const logged: string[] = []
  const world = { cluster: 'bank', quarantined: false }
  const env = {
    platform: {
      clock: { monotonicMs: () => now },
      random: { bytes: (count: number) => new Uint8Array(count).fill(links.length) },
      timers: {
        start: (task: TimerTask, delayMs: number) => void timers.set(task, now + delayMs),
        cancel: (task: TimerTask) => void timers.delete(task),
      },
      executor: {
        soon: (turn: () => void) => void steps.push(turn),
        afterIo: (turn: () => void) => void turns.push(turn),
      },
    },
    log: { info: (_: object, phrase: string) => void logged.push(phrase) } as unknown as Logger,
    identity: {
      cluster: 'bank',
      self: A,
      secrets: [],
      features: REQUIRED_FEATURES,
      toleratesUnsealed: false,
    },
    settings: {
      ...defaultLinkSettings,
      linkQueueMax: 3,
      linkBytesMax: 5_700,
      messageBytesMax: 1_000,
      largeMessageBytesMax: 3_000,
      batchBytes: 500,
      linkBufferBytesMax: 2_000,
      idleStreamMs: 60_000,
    },
    network: {
      connect: (_host: string, _port: number, handlers: LinkHandlers) => {
        const identity = {
          cluster: world.cluster,
          self: B,
          secrets: [],
          features: REQUIRED_FEATURES,
          toleratesUnsealed: false,
        }
        const link = new ScriptedLink(handlers, new AcceptorHandshake(identity, new Uint8Array(32)))
        links.push(link)
        return link
      },
    },
    translator: () => ({ self: A, peer: B, local: () => target(), remote: () => target() }),
    queueTranslator: { self: A, peer: NOBODY, local: () => target(), remote: () => target() },
    quarantine: { has: () => world.quarantined },
    drop: (message: unknown, _ref: ActorRef<never>, reason: string) => {
      drops.push(reason)
      dropped.push(message)
    },
    rateLimitedLog: { warn: () => {} },
    count: (reason: string, messages: number) => void counted.push(`${messages} ${reason}`),
    counters: new LinkCounters(),
    publish: (event: LinkEvent) => {
      if (event.type === 'LinkOpened') events.push(`${event.stream} to ${event.node.uid} opened`)
      else if (event.type === 'LinkClosed')
        events.push(`${event.stream} to ${event.node.uid} lost: ${event.reason}`)
      else if (event.type === 'ThisNodeQuarantined') told.push(event.by.address)
    },
  }
  return {
    stream: new OutboundStream(env as unknown as LinkEnvironment, B.address, name, onOpen),
    links,
    drops,
    dropped,
    events,
    counted,
    told,
    logged,
    world,
    open: () => links.at(-1)?.handlers.onOpen(),
    /** Runs the `soon` callbacks, without ending the event loop's turn. */
    step: () => {
      for (const each of steps.splice(0)) each()
    },
    /** Ends the turn: what is batched is sent. */
    turn: () => {
      for (const each of [...steps.splice(0), ...turns.splice(0)]) each()
    },
    advance: (ms: number) => {
      now += ms
      for (const [task, at] of timers) {
        if (at > now || !timers.delete(task)) continue
        task.fire()
      }
    },
    post: (n: number, changes: Partial<ServiceMessage> = {}): ServiceMessage => ({
      kind: 'Post',
      protocol: counts as unknown as ServiceMessage['protocol'],
      message: { n },
      uid: B.uid,
      recipient: target() as unknown as DeadRef,
      postedAt: now,
      isReliable: false,
      ...changes,
    }),
  }
}
