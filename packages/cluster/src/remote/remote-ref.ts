import type { ActorRef, ActorSystem, AskOptions } from '@troupe/actor'
import {
  type Attempt,
  type Gate,
  internal,
  type InternalRef,
  type LocalRef,
  setCustomInspect,
  PromiseRef,
  type SystemCore,
  SystemMessage,
} from '@troupe/actor/spi'
import { nodeKey, type UniqueAddress } from '../node-address.ts'

/** The part of `Remoting` that remote refs use. */
export interface RefTransport {
  readonly system: ActorSystem
  /** Holds back remote messages while this node is fenced. */
  readonly fence?: Gate
  tell(ref: RemoteRef, message: unknown): void
  tellSystem(ref: RemoteRef, message: SystemMessage): void
}

/** An actor of another node. Create it with `Remoting.remoteRef`, which returns one object for each actor. */
export class RemoteRef implements InternalRef {
  readonly node: UniqueAddress
  /** The path without the node's address, such as `/user/bank`. */
  readonly localPath: string
  readonly uid: number
  readonly isLocal = false
  readonly isTerminated = false
  /** How the actor is named on a link to its node. */
  readonly nameOnLink: string
  /** Whether this is a temporary ref, such as an ask's reply address. Links assign it no target number. */
  readonly isTemporary: boolean
  /** The stream for this actor's messages, cached on the first send. */
  stream: 'ordinary' | 'large' | undefined = undefined
  attempt: Attempt | undefined = undefined
  readonly #transport: RefTransport
  #identity: string | undefined

  constructor(transport: RefTransport, node: UniqueAddress, localPath: string, uid: number) {
    this.#transport = transport
    this.node = node
    this.localPath = localPath
    this.uid = uid
    this.nameOnLink = `a${localPath}#${uid}`
    this.isTemporary = localPath.startsWith('/temp/')
  }

  /** A key for watching and comparing refs. Built lazily, since most refs serve only one reply. */
  get identity(): string {
    return (this.#identity ??= `${nodeKey(this.node)}${this.localPath}#${this.uid}`)
  }

  get path(): string {
    return `troupe://${this.node.address}${this.localPath}`
  }

  /** The system that sends the messages. */
  get system(): ActorSystem {
    return this.#transport.system
  }

  get gate(): Gate | undefined {
    return this.#transport.fence
  }

  get isReplyRef(): boolean {
    return this.localPath.startsWith(REPLY_PREFIX)
  }

  tell(message: unknown): void {
    this.#transport.tell(this, message)
    this.attempt?.onReply(message)
  }

  tellSystem(message: SystemMessage): void {
    this.#transport.tellSystem(this, message)
  }

  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply> {
    return PromiseRef.ask(this.#transport.system as SystemCore, this, create, options)
  }

  equals(other: ActorRef<never>): boolean {
    return internal(other).identity === this.identity
  }

  toString(): string {
    return `${this.path}#${this.uid}`
  }

  toJSON(): string {
    return this.toString()
  }
}

setCustomInspect(RemoteRef)

/**
 * A ref to an actor that has stopped or never existed. It keeps the path for logs. Its messages become dead letters,
 * and its watchers are notified at once.
 */
export class DeadRef implements LocalRef {
  readonly path: string
  readonly isLocal = true
  readonly isTerminated = true
  readonly isPublished = false
  readonly identity: string
  readonly uid: number
  attempt: Attempt | undefined = undefined
  readonly #system: ActorSystem

  constructor(system: ActorSystem, path: string, uid = 0) {
    this.#system = system
    this.path = path
    this.uid = uid
    this.identity = `dead:${path}#${uid}`
  }

  /** Creates a `DeadRef` for another path. */
  withPath(path: string): DeadRef {
    return new DeadRef(this.#system, path)
  }

  tell(message: unknown): void {
    this.attempt?.onReply(message)
    const reason =
      this.path.startsWith(REPLY_PREFIX) || this.path === SETTLED ? 'LateReply' : 'NoSuchActor'
    ;(this.#system as SystemCore).tap?.earlyReplies.onLateReply(message, this)
    this.#system.deadLetters.drop(message, this, reason)
  }

  tellSystem(message: SystemMessage): void {
    if (message.type === 'Watch') message.ref?.tellSystem(new SystemMessage('DeathNotice', this))
  }

  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply> {
    return PromiseRef.ask(this.#system as SystemCore, this, create, options)
  }

  /** Does nothing, since there is no actor to reach. */
  publish(): void {}

  toString(): string {
    return `${this.path}#${this.uid}`
  }

  toJSON(): string {
    return this.toString()
  }

  equals(other: ActorRef<never>): boolean {
    return internal(other).identity === this.identity
  }
}

setCustomInspect(DeadRef)

/** The path prefix of asks' reply refs, which expire with the reply or timeout. */
const REPLY_PREFIX = '/temp/q'
/** The address of an ask that had ended before its message left the node. */
const SETTLED = '/temp/$ask'
