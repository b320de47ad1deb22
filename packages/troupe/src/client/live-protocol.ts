/**
 * Live protocol 1, between a client and a node. Runs in browsers too.
 *
 * A frame is text: a JSON object on the first line, and an encoded value on each further line.
 */
import { VALUE_BYTES_MAX } from '../values.ts'

export const LIVE_VERSION = 1
export const LIVE_PATH = '/_troupe/live'
export const SERVICE_PATH = '/_troupe/socket'
export const HEAD_LENGTH_MAX: number = 32 * 1024
export const FRAME_BYTES_MAX: number = VALUE_BYTES_MAX + HEAD_LENGTH_MAX
export const TIMEOUT_MS_MAX = 3_600_000
/** Events that a node sends to a follower beyond those that it has confirmed. */
export const FOLLOW_WINDOW = 16
/** A client confirms the frames that it has received when they have this total length. */
export const CONFIRM_LENGTH: number = 16 * 1024
/** The checks of tokens that a client may have open. */
export const CHECKS_MAX = 64

interface Addressed {
  /** Chosen by the client, and unique on the connection. */
  readonly ref: number
  readonly type: string
  readonly id: string
  /** The method, query or stream. */
  readonly name: string
  /** The encoded user for whom a service acts. */
  readonly as?: string | undefined
  readonly isRetry?: boolean | undefined
}

interface Position {
  readonly after?: number | undefined
  readonly last?: number | undefined
  readonly era?: string | undefined
}

export type ToNode =
  /** The first frame, and the reply to `renew`. */
  | {
      readonly t: 'hello'
      readonly version: number
      readonly token?: string | undefined
      /** The client repeats a call after OVERLOADED. Those up to 0.3.0 do not. */
      readonly isRefusable?: boolean | undefined
      /** The client sends `got` frames, and joins `part` frames. Those up to 0.3.0 do not. */
      readonly confirms?: boolean | undefined
    }
  /** The client has received further frames of this total length. */
  | { readonly t: 'got'; readonly length: number }
  /**
   * Asks whose token this is. With `isNewer`, a token of the connection's user also gives later requests their caller,
   * unless one with a higher `ref` has done so.
   */
  | { readonly t: 'check'; readonly ref: number; readonly token: string; readonly isNewer: boolean }
  | { readonly t: 'ping' }
  /** Its value is the arguments. The fields are those of the gateway's headers. */
  | (Addressed & {
      readonly t: 'call'
      readonly callId: string
      readonly timeout: number
      readonly deadline: number
      readonly key?: string | undefined
    })
  | (Addressed & Position & { readonly t: 'page'; readonly before?: number | undefined })
  /** Its value is the arguments. */
  | (Addressed & { readonly t: 'watch' })
  | (Addressed & Position & { readonly t: 'follow' })
  /** The follower has read half a window. */
  | { readonly t: 'more'; readonly ref: number }
  | { readonly t: 'close'; readonly ref: number }

export type ToClient =
  | {
      readonly t: 'welcome'
      /** The node's wall clock. */
      readonly time: number
      /** The id of the user. */
      readonly user?: string | undefined
      /** For a service: the number of members. Nodes up to 0.3.0 do not say. */
      readonly nodes?: number | undefined
      /** How many calls the client may have open, and the length of their arguments. */
      readonly calls: number
      readonly characters: number
      /** For a client that `confirms`: the node takes `got` frames, and `check` frames. Those up to 0.3.0 do not. */
      readonly confirms?: boolean | undefined
      readonly checksTokens?: boolean | undefined
    }
  /** The reply to `check`. Without `user`, the token is refused. */
  | { readonly t: 'checked'; readonly ref: number; readonly user?: string | undefined }
  /** The rest of this frame is a part of a large frame for `ref`. */
  | { readonly t: 'part'; readonly ref: number; readonly isLast: boolean }
  | { readonly t: 'pong'; readonly time: number; readonly nodes?: number | undefined }
  /** The node asks for a current token. */
  | { readonly t: 'renew' }
  /** Each has one value. `result` ends a call or page; `value` is the result of a watched query. */
  | { readonly t: 'result' | 'value'; readonly ref: number }
  /** Its values are `[at, entry]` pairs. */
  | {
      readonly t: 'entries'
      readonly ref: number
      readonly after: number
      readonly era?: string | undefined
    }
  /** Ends a call or subscription. A `UserError` has its details as the value. */
  | { readonly t: 'error'; readonly ref: number; readonly code: string; readonly message: string }

export function frameOf(head: ToNode | ToClient, values: readonly string[] = []): string {
  return values.length === 0
    ? JSON.stringify(head)
    : `${JSON.stringify(head)}\n${values.join('\n')}`
}
