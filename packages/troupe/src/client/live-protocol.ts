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
/** How many unacknowledged events a node may send to a client that follows a stream. */
export const FOLLOW_WINDOW = 16
/** A client sends an acknowledgement after receiving this many characters. */
export const CONFIRM_LENGTH: number = 16 * 1024
/** The maximum number of pending token checks per client. */
export const CHECKS_MAX = 64

interface Addressed {
  /** The request's id, chosen by the client and unique per connection. */
  readonly ref: number
  readonly type: string
  readonly id: string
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
      /** States that the client retries after OVERLOADED. The node refuses a client that does not set it. */
      readonly isRefusable?: boolean | undefined
      /**
       * States that the client sends `got` frames and reassembles `part` frames. The node refuses a client that does not
       * set it.
       */
      readonly confirms?: boolean | undefined
    }
  /** Acknowledges received frames of this total length. */
  | { readonly t: 'got'; readonly length: number }
  /**
   * Asks the node which user a token belongs to. If it belongs to the connection's user and `isNewer` is set, later
   * requests take `self.caller` from this token. Among such checks, the highest `ref` wins.
   */
  | { readonly t: 'check'; readonly ref: number; readonly token: string; readonly isNewer: boolean }
  | { readonly t: 'ping' }
  /** Calls a method, with the arguments as the frame's value. The fields mirror the HTTP headers. */
  | (Addressed & {
      readonly t: 'call'
      readonly callId: string
      readonly timeout: number
      readonly deadline: number
      readonly key?: string | undefined
    })
  | (Addressed & Position & { readonly t: 'page'; readonly before?: number | undefined })
  /** Watches a query, with the arguments as the frame's value. */
  | (Addressed & { readonly t: 'watch' })
  | (Addressed & Position & { readonly t: 'follow' })
  /** Lets the node send `FOLLOW_WINDOW / 2` more stream events. */
  | { readonly t: 'more'; readonly ref: number }
  | { readonly t: 'close'; readonly ref: number }

export type ToClient =
  | {
      readonly t: 'welcome'
      /** The node's wall clock. */
      readonly time: number
      readonly user?: string | undefined
      /** The cluster's size, sent only to services. */
      readonly nodes?: number | undefined
      /** The maximum number of open calls. `characters` limits their arguments' total length. */
      readonly calls: number
      readonly characters: number
      /** States that the node accepts `got` frames. Always sent, because a client may wait for it. */
      readonly confirms?: true
      /** States that the node accepts `check` frames. Sent only to users. */
      readonly checksTokens?: true | undefined
    }
  /** The reply to `check`. `user` is absent if the token was refused. */
  | { readonly t: 'checked'; readonly ref: number; readonly user?: string | undefined }
  /** Carries one chunk of a large frame for `ref`. */
  | { readonly t: 'part'; readonly ref: number; readonly isLast: boolean }
  | { readonly t: 'pong'; readonly time: number; readonly nodes?: number | undefined }
  /** The node asks for a current token. */
  | { readonly t: 'renew' }
  /** A `result` frame answers a `call` or `page` request. A `value` frame updates a watch. */
  | { readonly t: 'result' | 'value'; readonly ref: number }
  /** Carries stream entries as `[at, entry]` pairs. */
  | {
      readonly t: 'entries'
      readonly ref: number
      readonly after: number
      readonly era?: string | undefined
    }
  /** Fails the request `ref`. The frame's value holds a `UserError`'s details. */
  | { readonly t: 'error'; readonly ref: number; readonly code: string; readonly message: string }

export function frameOf(head: ToNode | ToClient, values: readonly string[] = []): string {
  return values.length === 0
    ? JSON.stringify(head)
    : `${JSON.stringify(head)}\n${values.join('\n')}`
}
