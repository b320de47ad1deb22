import { type Codec, literal, record, string, uint, union } from '@troupe/crdt/wire'
import type { Protocol } from '../links/protocol.ts'

/** What managers of one singleton say to each other about who runs it. */
export type HandOverMessage =
  /** You go, and I am next: stop your instance and tell me. */
  | { readonly type: 'HandOverToMe' }
  /** I am stopping it. */
  | { readonly type: 'HandOverInProgress' }
  /** I run none and will never run one again. `epoch`: the highest that I know of. */
  | { readonly type: 'HandOverDone'; readonly epoch: number }
  /** I go: ask me. */
  | { readonly type: 'TakeOverFromMe' }

/** Where it runs; for proxies, and for managers, who learn of epochs from it. */
export type LocationMessage =
  /** Do you run it? Answered only with InstanceAt. */
  | { readonly type: 'WhereIs' }
  | {
      readonly type: 'InstanceAt'
      readonly epoch: number
      /** Of the instance on the node that says so. */
      readonly path: string
      readonly uid: number
    }
  /** The instance of that epoch takes no messages any more. */
  | { readonly type: 'InstanceGone'; readonly epoch: number }

/** Moves the unhandled messages of a stopped instance to the next node. Needs the feature `SingletonBacklog`. */
export type BacklogMessage =
  | { readonly type: 'Backlog'; readonly value: unknown }
  | { readonly type: 'BacklogEnd' }
  /** From the buffer of a node that is about to stop. The receiver buffers it as one of its own. */
  | { readonly type: 'Relayed'; readonly value: unknown }
  /** The receiver is now responsible for the messages. */
  | { readonly type: 'BacklogTaken' }
  /** The receiver is leaving too, and has discarded its copy. */
  | { readonly type: 'BacklogRefused' }

/** Everything that is said about singletons, with the name of the one that is meant. */
export interface SingletonMessage {
  readonly name: string
  readonly message: HandOverMessage | LocationMessage
}

type Spoken = SingletonMessage['message']

const TEXT_BYTES_MAX = 4 * 1_024
const epoch = uint()

const spokenCodec: Codec<Spoken> = union<Spoken>({
  HandOverToMe: record({ type: literal('HandOverToMe') }),
  HandOverInProgress: record({ type: literal('HandOverInProgress') }),
  HandOverDone: record({ type: literal('HandOverDone'), epoch }),
  TakeOverFromMe: record({ type: literal('TakeOverFromMe') }),
  WhereIs: record({ type: literal('WhereIs') }),
  InstanceAt: record({
    type: literal('InstanceAt'),
    epoch,
    path: string({ maxBytes: TEXT_BYTES_MAX }),
    uid: uint(),
  }),
  InstanceGone: record({ type: literal('InstanceGone'), epoch }),
})

/**
 * Asks every member for the singleton of this name, which a release may have added or removed. Its host replies with
 * `InstanceAt`. An app's node that has ended its setup without it replies with `HandOverDone`.
 */
export const searchProtocol: Protocol<string> = {
  name: 'singleton-search',
  stream: 'control',
  codec: () => string({ maxBytes: TEXT_BYTES_MAX }),
  expiresAfterMs: 5_000,
  isRepeated: true,
}

export const backlogProtocol: Protocol<{
  readonly name: string
  readonly message: BacklogMessage
}> = {
  name: 'singleton-backlog',
  stream: 'ordinary',
  codec: (payload) =>
    record({
      name: string({ maxBytes: TEXT_BYTES_MAX }),
      message: union<BacklogMessage>({
        Backlog: record({ type: literal('Backlog'), value: payload }),
        Relayed: record({ type: literal('Relayed'), value: payload }),
        BacklogEnd: record({ type: literal('BacklogEnd') }),
        BacklogTaken: record({ type: literal('BacklogTaken') }),
        BacklogRefused: record({ type: literal('BacklogRefused') }),
      }),
    }),
  lostAs: ({ name, message }) =>
    'value' in message ? { path: proxyPath(name), message: message.value } : undefined,
}

/** The path of a singleton's ref, on every node. An ask fails at once if its dead letter names this path. */
export function proxyPath(name: string): string {
  return `/system/singleton-proxy-${name}`
}

export const singletonProtocol: Protocol<SingletonMessage> = {
  name: 'singleton',
  stream: 'control',
  codec: () => record({ name: string({ maxBytes: TEXT_BYTES_MAX }), message: spokenCodec }),
  expiresAfterMs: 5_000,
  isRepeated: true,
}
