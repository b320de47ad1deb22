import { type Codec, literal, record, string, uint, union } from '@troupe/crdt/wire'
import type { Protocol } from '../links/protocol.ts'

/** A handover message between a singleton's managers on two nodes. */
export type HandOverMessage =
  /** The successor requests that a leaving node stop its instance and confirm. */
  | { readonly type: 'HandOverToMe' }
  /** The sender is stopping its instance. */
  | { readonly type: 'HandOverInProgress' }
  /** The sender runs no instance, and never will again. `epoch` is the highest that it knows. */
  | { readonly type: 'HandOverDone'; readonly epoch: number }
  /** The sender is leaving, and prompts its successor to send `HandOverToMe`. */
  | { readonly type: 'TakeOverFromMe' }

/** A message that locates the instance for proxies. Managers also learn epochs from it. */
export type LocationMessage =
  /** Requests the instance's location. Only its host replies, with `InstanceAt`. */
  | { readonly type: 'WhereIs' }
  | {
      readonly type: 'InstanceAt'
      readonly epoch: number
      /** The instance's path on the sending node. */
      readonly path: string
      readonly uid: number
    }
  /** The instance with this epoch no longer accepts messages. */
  | { readonly type: 'InstanceGone'; readonly epoch: number }

/** Moves the unhandled messages of a stopped instance to the next node. Needs the feature `SingletonBacklog`. */
export type BacklogMessage =
  | { readonly type: 'Backlog'; readonly value: unknown }
  | { readonly type: 'BacklogEnd' }
  /** A message from the proxy buffer of a stopping node. The recipient passes it to its own proxy. */
  | { readonly type: 'Relayed'; readonly value: unknown }
  /** The successor has accepted responsibility for the backlog. */
  | { readonly type: 'BacklogTaken' }
  /** The successor has discarded its copy, because it is leaving too or has already started an instance. */
  | { readonly type: 'BacklogRefused' }

/** A handover or location message for the named singleton. */
export interface SingletonMessage {
  readonly name: string
  readonly message: HandOverMessage | LocationMessage
}

type ControlMessage = SingletonMessage['message']

const TEXT_BYTES_MAX = 4 * 1_024
const epoch = uint()

const controlCodec: Codec<ControlMessage> = union<ControlMessage>({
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
 * Searches all members for the named singleton, which a release may have added or removed. Its host replies with
 * `InstanceAt`. A node whose app setup ended without defining it replies with `HandOverDone`.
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
  codec: () => record({ name: string({ maxBytes: TEXT_BYTES_MAX }), message: controlCodec }),
  expiresAfterMs: 5_000,
  isRepeated: true,
}
